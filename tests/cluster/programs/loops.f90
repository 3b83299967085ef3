! The cases of test_fortran.py. Each one compares a loop of the module with a plain one. Remote changes of the scratch
! array `ran_here` are discarded, so it counts the local items.
module cases
    use peerexec
    implicit none
    logical :: ran_here(-20:20) = .false.
    integer :: hits = 0
    character(20) :: which

    type :: disc
        real :: radius = 0
        character(3) :: label = ''
    contains
        procedure :: area
    end type
contains
    elemental real function area (self)
        class(disc), intent(in) :: self
        area = 3 * self%radius**2
    end function

    subroutine check (is_right)
        logical, intent(in) :: is_right
        if (.not. is_right) error stop 'wrong result'
    end subroutine

    ! The bodies use variables of their host, so gfortran calls them through trampolines on the stack.
    subroutine arrays (n)
        integer, intent(in) :: n
        real(8) :: cube(2, 3, n)
        character(5) :: words(n)
        type(disc) :: discs(n)
        integer, allocatable :: squares(:)
        integer :: k
        allocate (squares(n))
        call px_parallel_for (1, n, body, [px_writes (cube), px_writes (words), px_writes (discs), &
                                           px_writes (squares), px_scratch (ran_here)])
        call check (all (sum (sum (cube, 1), 1) == [(6 * k, k = 1, n)]) .and. all (squares == [(k**2, k = 1, n)]))
        call check (all (words == [(repeat (achar (64 + k), 5), k = 1, n)]))
        call check (all (discs%area () == 3 * squares))
        call px_parallel_for (1, 0, body)
    contains
        recursive subroutine body (i)
            integer, intent(in) :: i
            integer :: large(100000) ! static unless the body is recursive
            integer, allocatable :: temporary(:)
            large = i
            temporary = large(:i)
            cube(:, :, i) = i
            words(i) = repeat (achar (64 + i), 5)
            discs(i) = disc (real (i), 'abc')
            squares(i) = sum (temporary)
            ran_here(i) = .true.
        end subroutine
    end subroutine

    ! `reversed` has one element for each item, which px_writes () would take for the item's own.
    subroutine triangle (n)
        integer, intent(in) :: n
        complex(8) :: matrix(n, n)
        integer :: reversed(n), k
        matrix = 0
        call px_parallel_for (1, n, body, [px_writes_anywhere (matrix), px_writes_anywhere (reversed), &
                                           px_scratch (ran_here)])
        call check (all (nint (real (matrix(2, :))) == [(2 * k, k = 1, n)]) .and. all (reversed == [(k, k = n, 1, -1)]))
    contains
        recursive subroutine body (i)
            integer, intent(in) :: i
            integer :: j
            do j = 1, i
                matrix(i, j) = i * j
                matrix(j, i) = i * j
            end do
            reversed(n + 1 - i) = i
            ran_here(i) = .true.
        end subroutine
    end subroutine

    subroutine bounds (n)
        integer, intent(in) :: n
        integer(8) :: exact(-3:n - 4), halo(2, -5:n), section(-9:n), k
        halo = 0
        section = 0
        call px_parallel_for (-3, n - 4_8, body, [px_writes (exact), px_writes (halo, lbound (halo, 2)), &
                                                  px_writes (section(-3:n - 4)), px_scratch (ran_here)])
        call check (all (exact == [(k, k = -3, n - 4)]) .and. all (section(-3:n - 4) == exact))
        call check (all (halo(2, -3:n - 4) == exact) .and. sum (halo) == 2 * sum (exact))
    contains
        subroutine body (i)
            integer(8), intent(in) :: i
            exact(i) = i
            halo(:, i) = i
            section(i) = i
            ran_here(i) = .true.
        end subroutine
    end subroutine

    subroutine numbers (n)
        integer, intent(in) :: n
        integer :: count, low(2), inner(n + 5), k
        integer(8) :: high
        real :: least
        real(8) :: sums(2, 2), most
        complex(8) :: z
        count = 100; low = [0, 100]; high = -100; least = 100; sums = 1; most = -100; z = 0; inner = 0
        call px_parallel_sum (2, n + 1, add_count, count, [px_writes (inner), px_scratch (ran_here)])
        call px_parallel_sum (1, n, add_sums, sums)
        call px_parallel_sum (1_8, int (n, 8), add_z, z, name='complex')
        call px_parallel_min (1, n, lower_low, low)
        call px_parallel_min (1, n, lower_least, least)
        call px_parallel_max (1, n, raise_high, high)
        call px_parallel_max (1, n, raise_most, most)
        call px_parallel_max (1, 0, raise_most, most)
        call check (count == 100 + n .and. all (inner(2:n + 1) == [(k, k = 2, n + 1)]))
        call check (all (sums == 1 + n * (n + 1) / 2) .and. z == cmplx (n, n * (n + 1) / 2, 8))
        call check (all (low == [0, 1]) .and. least == 0.5 .and. high == -1 .and. most == -0.5)
    contains
        subroutine add_count (i, part)
            integer :: i, part
            part = part + 1
            inner(i) = i
            ran_here(i) = .true.
        end subroutine
        subroutine add_sums (i, part)
            integer :: i
            real(8) :: part(2, 2)
            part = part + i
        end subroutine
        subroutine add_z (i, part)
            integer(8) :: i
            complex(8) :: part
            part = part + cmplx (1, i, 8)
        end subroutine
        subroutine lower_low (i, part)
            integer :: i, part(2)
            part = min (part, n + 1 - i)
        end subroutine
        subroutine lower_least (i, part)
            integer :: i
            real :: part
            part = min (part, abs (i - 5.5))
        end subroutine
        subroutine raise_high (i, part)
            integer :: i
            integer(8) :: part
            part = max (part, -1_8 - abs (i - 5))
        end subroutine
        subroutine raise_most (i, part)
            integer :: i
            real(8) :: part
            part = max (part, -abs (i - 5.5d0))
        end subroutine
    end subroutine

    ! Concatenation is not commutative.
    subroutine custom (n)
        integer, intent(in) :: n
        type :: text
            character(20) :: letters = ''
        end type
        type(text) :: total
        call px_parallel_reduce (1, n, append, join, total, px_scratch (ran_here))
        call check (total%letters == 'ABCDEFGHIJKL')
    contains
        subroutine append (i, part)
            integer :: i
            type(text) :: part
            part%letters = trim (part%letters) // achar (64 + i)
            ran_here(i) = .true.
        end subroutine
        subroutine join (a, b)
            type(text) :: a, b
            a%letters = trim (a%letters) // b%letters
        end subroutine
    end subroutine

    subroutine effects (n)
        integer, intent(in) :: n
        character(4) :: words(n)
        real :: noise(n)
        call px_parallel_for (1, n, body, [px_writes (words), px_writes (noise), px_scratch (ran_here)], name='effects')
        if (which == 'counter') call check (hits == 1)
        if (which == 'string') call check (words(7) == '7')
    contains
        subroutine body (i)
            integer, intent(in) :: i
            if (which == 'counter' .and. i == n) hits = hits + 1
            if (which == 'print') print '(a, i0)', 'item ', i
            if (which == 'string') write (words(i), '(i0)') i
            if (which == 'random') call random_number (noise(i))
            ran_here(i) = .true.
        end subroutine
    end subroutine

    subroutine mistakes ()
        type(px_memory) :: output
        logical :: flag
        if (which == 'scalar') output = px_writes (hits)
        if (which == 'logical') call px_parallel_sum (1, 2, check, flag)
    end subroutine
end module

program loops
    use cases
    implicit none
    integer, parameter :: n = 12
    call px_start ()
    call get_command_argument (1, which)
    select case (which)
    case ('arrays')
        call arrays (n)
    case ('triangle')
        call triangle (n)
    case ('bounds')
        call bounds (n)
    case ('numbers')
        call numbers (n)
    case ('custom')
        call custom (n)
    case ('counter', 'print', 'string', 'random')
        call effects (n)
    case default
        call mistakes ()
    end select
    print '(a, i0)', 'remote ', n - count (ran_here)
end program
