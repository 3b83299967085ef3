! Outputs, totals and contexts that are not contiguous, for test_fortran.py. Each case checks the declared elements and
! the gaps between them. Remote changes of the scratch array `ran_here` are discarded, so it counts the local items.
module sections
    use peerexec
    implicit none
    integer, parameter :: n = 12
    integer, parameter :: indices(n) = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12], triangular = n * (n + 1) / 2

    type :: point
        real :: x = 1, y = 2
    contains
        procedure :: length
    end type

    type, extends(point) :: marked_point
        integer :: mark = 3
    end type

    type :: body ! its size is no multiple of that of `z`
        real(8) :: mass = 1, force = 2
        complex(8) :: z = (3, 4)
        type(point) :: at
        integer :: hits = 0
        character(3) :: label = 'abc'
        real(8) :: charge = 5
    end type

    character(20) :: which
    logical :: ran_here(n) = .false.
    type(body), target :: bodies(n), grid(3, n)
    complex(8) :: z(n) = (3, 4)
    integer :: a(4, n) = -1, line(2 * n) = -1, reversed(n) = -1, cube(3, 4, n) = -1, wide(2, 1000) = -1
    character(5) :: words(n) = '-----'
    class(point), allocatable :: points(:)
contains
    real function length (self)
        class(point), intent(in) :: self
        length = hypot (self%x, self%y)
    end function

    subroutine check (is_right, what)
        logical, intent(in) :: is_right
        character(*), intent(in) :: what
        if (.not. is_right) error stop 'wrong result: ' // what
    end subroutine

    ! ---- outputs --------------------------------------------------------------------------------

    subroutine write_sections (i)
        integer, intent(in) :: i
        a(1, i) = i
        a(3, n + 1 - i) = i
        line(2 * i) = i
        reversed(n + 1 - i) = i
        cube(1:3:2, 2:3, i) = i
        if (mod (i, 2) == 1) words(i) = 'odd'
        points(i)%y = i
        ran_here(i) = .true.
    end subroutine

    subroutine section_outputs ()
        allocate (marked_point :: points(n))
        call px_parallel_for (1, n, write_sections, [px_writes (a(1, :)), px_writes_anywhere (a(3, :)), &
                              px_writes (line(2::2)), px_writes (reversed(n:1:-1)), px_writes (cube(3:1:-2, 2:3, :)), &
                              px_writes (words(::2)), px_writes (points), px_writes (a(1, 3:1)), px_scratch (ran_here)])
        call check (all (a(1, :) == indices) .and. all (a(3, n:1:-1) == indices) .and. all (a(2::2, :) == -1), 'rows')
        call check (all (line(2::2) == indices) .and. all (line(::2) == -1), 'stride')
        call check (all (reversed(n:1:-1) == indices), 'reversed')
        call check (all (cube(3, 3, :) == indices) .and. sum (cube) == 4 * triangular - 8 * n, 'cube')
        call check (all (words(::2) == 'odd') .and. all (words(2::2) == '-----'), 'words')
        call check (nint (points(n)%y) == n .and. nint (points(n)%x) == 1, 'polymorphic')
    end subroutine

    subroutine write_components (i)
        integer, intent(in) :: i
        bodies(i)%charge = i
        bodies(n + 1 - i)%at%y = i
        bodies(i)%label = 'new'
        grid(2, i)%z = i
        z(i)%im = i
        ran_here(i) = .true.
    end subroutine

    subroutine component_outputs ()
        complex(8), pointer :: row(:)
        row => grid(2, :)%z
        call px_parallel_for (1, n, write_components, [px_writes (bodies%charge), px_writes_anywhere (bodies%at%y), &
                              px_writes (bodies%label), px_writes (row), px_writes (z%im), px_scratch (ran_here)])
        call check (all (nint (bodies%charge) == indices) .and. all (nint (bodies(n:1:-1)%at%y) == indices), 'bodies')
        call check (all (bodies%label == 'new') .and. all (nint (bodies%mass + bodies%at%x) == 2), 'other components')
        call check (all (nint (real (row)) == indices) .and. all (nint (real (grid(::2, :)%z)) == 3), 'pointer')
        call check (all (nint (aimag (z)) == indices) .and. all (nint (real (z)) == 3), 'imaginary parts')
    end subroutine

    subroutine change_gaps (i)
        integer, intent(in) :: i
        if (which == 'gap_of_output') bodies(i)%force = i
        if (which == 'gap_of_output') bodies(2)%hits = bodies(2)%hits + 1
        if (which == 'gap_of_component') bodies(i)%hits = i
        if (which == 'gap_of_section') a(2, i) = i
        if (which == 'gap_of_wide') wide(2, i) = i
        if (which == 'scratch') a(1::2, 1) = i
        ran_here(i) = .true.
    end subroutine

    ! Except in the case 'scratch', items change undeclared memory between the declared elements.
    subroutine gaps ()
        type(px_memory) :: declared
        declared = px_scratch (a(1::2, :))
        if (which == 'gap_of_output') declared = px_writes (bodies%force)
        if (which == 'gap_of_component') declared = px_scratch (bodies%force)
        if (which == 'gap_of_wide') declared = px_scratch (wide(1, :))
        call px_parallel_for (1, n, change_gaps, [declared, px_scratch (ran_here)])
        if (which == 'gap_of_output') call check (bodies(2)%hits == n .and. nint (bodies(n)%force) == n, which)
        if (which == 'gap_of_component') call check (all (bodies%hits == indices), which)
        if (which == 'gap_of_section') call check (all (a(2, :) == indices), which)
        if (which == 'gap_of_wide') call check (all (wide(2, :n) == indices), which)
    end subroutine

    subroutine read_secret (i)
        integer, intent(in) :: i
        if (which == 'excluded') reversed(i) = wide(1, 1000)
        if (which == 'excluded_component') reversed(i) = bodies(n)%hits
        ran_here(i) = .true.
    end subroutine

    subroutine excluded ()
        if (which == 'excluded') call px_snapshot_exclude (wide(1, 1000:1:-1))
        if (which == 'excluded_component') call px_snapshot_exclude (bodies%hits)
        call px_parallel_for (1, n, read_secret, [px_writes (reversed), px_scratch (ran_here)])
    end subroutine

    ! ---- totals ---------------------------------------------------------------------------------

    subroutine add (i, part)
        integer, intent(in) :: i
        real(8), intent(inout) :: part(n)
        part(i) = part(i) + i
        ran_here(i) = .true.
    end subroutine

    subroutine add_wave (i, part)
        integer, intent(in) :: i
        complex(8), intent(inout) :: part(2, n)
        part(2, i) = part(2, i) + i
    end subroutine

    subroutine lower (i, part, by)
        integer, intent(in) :: i
        real, intent(inout) :: part(n)
        type(point), intent(in) :: by
        part(i) = min (part(i), by%y * (i - 6))
    end subroutine

    subroutine raise (i, part)
        integer, intent(in) :: i
        integer, intent(inout) :: part(n)
        part(i) = max (part(i), i)
    end subroutine

    subroutine single_totals ()
        type(body), allocatable :: moving(:)
        real(8), pointer :: charges(:)
        charges => bodies%charge
        call px_parallel_sum (1, n, add, total=bodies%force, outputs=px_scratch (ran_here))
        call px_parallel_sum (1, n, add, charges, px_scratch (ran_here))
        allocate (moving(n))
        call px_parallel_sum (1, n, add, moving%force, px_scratch (ran_here))
        call px_parallel_sum (1, n, add_wave, grid(::2, :)%z)
        call px_parallel_min (1, n, lower, bodies%at%y, context=point ())
        call px_parallel_max (1, n, raise, a(2, n:1:-1))
        call check (all (nint (bodies%force) == 2 + indices) .and. all (nint (bodies%mass) == 1), 'component')
        call check (all (nint (bodies%charge) == 5 + indices), 'pointer')
        call check (all (nint (bodies%at%y) == min (2, 2 * (indices - 6))) .and. all (nint (bodies%at%x) == 1), 'min')
        call check (all (a(2, n:1:-1) == indices) .and. sum (a) == triangular - 3 * n, 'reversed')
        call check (all (nint (moving%force) == 2 + indices) .and. all (nint (moving%mass) == 1), 'allocatable')
        call check (all (nint (real (grid(3, :)%z)) == 3 + indices) .and. all (nint (real (grid(:2, :)%z)) == 3), 'z')
    end subroutine

    subroutine measure (i, sums, waves, highest, bins)
        integer, intent(in) :: i
        real(8), intent(inout) :: sums(n)
        complex(8), intent(inout) :: waves(2, n)
        integer, intent(inout) :: highest(2, 2, n), bins(n)
        call add (i, sums)
        call add_wave (i, waves)
        highest(2, 1, i) = max (highest(2, 1, i), i)
        bins(i) = min (bins(i), -i)
    end subroutine

    subroutine several_totals ()
        real(8) :: sums(2, n)
        complex(8) :: waves(3, n)
        integer :: bins(0:n - 1)
        sums = 1; waves = 3; bins = 0
        call px_parallel_reduce (1, n, measure, [px_sum_of (total=sums(2, n:1:-1)), px_sum_of (waves(::2, :)), &
                                 px_max_of (cube(2:3, ::3, :)), px_min_of (bins)], px_scratch (ran_here))
        call check (all (nint (sums(2, n:1:-1)) == 1 + indices) .and. all (nint (sums(1, :)) == 1), 'reversed')
        call check (all (nint (real (waves(3, :))) == 3 + indices) .and. all (nint (real (waves(:2, :))) == 3), 'z')
        call check (all (cube(3, 1, :) == indices) .and. sum (cube) == triangular - 11 * n, 'cube')
        call check (all (bins == -indices), 'bins')
    end subroutine

    subroutine keep_larger (total, part)
        integer :: total(n), part(n)
        total = max (total, part)
    end subroutine

    subroutine raise_here (i, part, letters)
        integer, intent(in) :: i
        integer, intent(inout) :: part(n)
        character(5), intent(in) :: letters(n)
        if (letters(n) == '-----') call raise (i, part)
        ran_here(i) = .true.
    end subroutine

    subroutine custom_total ()
        if (which == 'custom_component') then
            call px_parallel_reduce (1, n, raise, keep_larger, bodies%hits)
            call check (all (bodies%hits == indices) .and. all (nint (bodies%mass) == 1), 'component')
        else
            call px_parallel_reduce (1, n, raise_here, keep_larger, a(2, :), px_scratch (ran_here), context=words)
            call check (all (a(2, :) == indices) .and. sum (a) == triangular - 3 * n, 'row')
        end if
    end subroutine

    ! ---- contexts -------------------------------------------------------------------------------

    subroutine read_context (i, forces)
        integer, intent(in) :: i
        real(8), intent(in) :: forces(n)
        call check (nint (forces(i)) == 2, 'context')
    end subroutine

    subroutine write_context (i, forces)
        integer, intent(in) :: i
        real(8), intent(inout) :: forces(n)
        forces(i) = i
        ran_here(i) = .true.
    end subroutine

    ! gfortran 15 and 16 describe such arrays like the copy of a component.
    subroutine from_zero (passed)
        real(8) :: passed(0:), own(0:n - 1)
        real(8), allocatable :: allocated(:)
        allocate (allocated(0:n - 1), source=2d0)
        own = 2; passed = 2
        call px_parallel_for_with (1, n, read_context, own)
        call px_parallel_for_with (1, n, write_context, own, [px_writes (own), px_scratch (ran_here)])
        call px_parallel_reduce (1, n, add, [px_sum_of (allocated)], px_scratch (ran_here))
        call px_parallel_reduce (1, n, add, [px_sum_of (passed)], px_scratch (ran_here))
        call check (all (nint (own) == indices) .and. all (nint (allocated + passed) == 4 + 2 * indices), 'from 0')
    end subroutine

    subroutine component_context ()
        type(body), allocatable :: moving(:)
        allocate (moving(n))
        call px_parallel_for_with (1, n, write_context, moving%force, [px_writes (moving%force), px_scratch (ran_here)])
    end subroutine

    ! gfortran does not set the strides of an array that reshape () allocates. Those of a saved array are zeros.
    subroutine reshaped ()
        real(8), allocatable, save :: matrix(:, :)
        matrix = reshape (bodies%force, [3, n / 3])
        call px_parallel_for_with (1, n, read_context, matrix)
        call px_parallel_sum (1, n, add, matrix, px_scratch (ran_here))
        call px_parallel_reduce (1, n, add, [px_sum_of (matrix)], px_scratch (ran_here))
        call check (all (nint ([matrix]) == 2 + 2 * indices), 'reshaped')
    end subroutine

    subroutine assumed_size (values)
        real(8) :: values(*)
        if (which == 'unsized_output') call px_parallel_for (1, n, read_secret, px_writes (values))
        if (which == 'unsized_total') call px_parallel_sum (1, n, add, values)
    end subroutine
end module

program main
    use sections
    implicit none
    real(8) :: values(n)
    call px_start ()
    call get_command_argument (1, which)
    select case (which)
    case ('sections')
        call section_outputs ()
    case ('components')
        call component_outputs ()
    case ('excluded', 'excluded_component')
        call excluded ()
    case ('single_totals')
        call single_totals ()
    case ('reshaped')
        call reshaped ()
    case ('several_totals')
        call several_totals ()
    case ('custom_section', 'custom_component')
        call custom_total ()
    case ('listed_component')
        call px_parallel_reduce (1, n, add, [px_sum_of (bodies%force)])
    case ('context_section')
        call px_parallel_for_with (1, n, read_context, a(1, :))
    case ('context_component')
        call px_parallel_for_with (1, n, write_context, bodies%force, px_writes (bodies%force))
    case ('context_allocated')
        call component_context ()
    case ('from_zero')
        call from_zero (values)
    case ('unsized_output', 'unsized_total')
        call assumed_size (values)
    case default
        call gaps ()
    end select
    print '(a, i0)', 'remote ', n - count (ran_here)
end program
