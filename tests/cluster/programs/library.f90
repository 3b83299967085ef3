! A Fortran library for test_fortran.py, whose bodies get their caller's variables through a context.
module relaxation
    use, intrinsic :: iso_c_binding
    use peerexec
    implicit none
    integer, parameter :: n = 12
    logical :: ran_here(n) = .false. ! remote changes are discarded

    type :: problem
        real(8), pointer :: old(:, :), new(:, :)
        real(8) :: weight
    end type
contains
    recursive subroutine smooth (j, p)
        integer, intent(in) :: j
        type(problem), intent(in) :: p
        p%new(:, j) = p%weight * p%old(:, j) + j
        ran_here(j) = .true.
    end subroutine

    recursive subroutine measure (j, count, energy, lowest, bins, p)
        integer, intent(in) :: j
        integer, intent(inout) :: count
        complex(8), intent(inout) :: energy
        real, intent(inout) :: lowest
        integer(8), intent(inout) :: bins(3)
        type(problem), intent(in) :: p
        count = count + 1
        energy = energy + cmplx (p%new(1, j), j, 8)
        lowest = min (lowest, real (p%new(2, j)))
        bins(1 + mod (j, 3)) = max (bins(1 + mod (j, 3)), int (j, 8))
        ran_here(j) = .true.
    end subroutine

    recursive subroutine weigh (j, part, weights)
        integer(8), intent(in) :: j
        real(8), intent(inout) :: part
        real(8), intent(in) :: weights(n)
        part = part + weights(j)
    end subroutine

    recursive subroutine multiply (a, b)
        real(8), intent(inout) :: a
        real(8), intent(in) :: b
        a = a * b
    end subroutine

    recursive subroutine scale (j, part, factor)
        integer, intent(in) :: j
        real(8), intent(inout) :: part
        real(8), intent(in) :: factor
        if (j > 0) part = part * factor
    end subroutine

    ! Return the number of remote items, or -1 after a wrong result.
    integer(c_int) function run () bind(c)
        real(8), target :: old(2, n), new(2, n)
        real(8) :: total, product
        complex(8) :: energy
        real :: lowest
        integer(8) :: bins(3)
        integer :: n_items, j
        type(problem) :: p
        call px_start ()
        old = 2
        p = problem (old, new, 0.5d0)
        call px_parallel_for_with (1, n, smooth, p, [px_writes (new), px_scratch (ran_here)])
        n_items = 100; energy = 1; lowest = 50; bins = 11; total = 0; product = 1
        call px_parallel_reduce (1, n, measure, [px_sum_of (n_items), px_sum_of (energy), px_min_of (lowest), &
                                                 px_max_of (bins)], px_scratch (ran_here), context=p)
        call px_parallel_sum (1_8, int (n, 8), weigh, total, context=[(1d0 * j, j = 1, n)])
        call px_parallel_reduce (1, n, scale, multiply, product, context=2d0)
        run = count (.not. ran_here)
        if (any (nint (new(2, :)) /= [(1 + j, j = 1, n)]) .or. n_items /= 112 .or. abs (energy - (91, 78)) > 0 .or. &
            nint (lowest) /= 2 .or. any (bins /= [12, 11, 11]) .or. nint (total) /= 78 .or. &
            nint (product) /= 4096) run = -1
    end function
end module
