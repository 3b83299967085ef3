! The electric potential of point charges on a grid, with its mean and its maximum.
module electrostatics
    use peerexec
    implicit none
    type :: field
        real(8), allocatable :: charges(:, :), grid(:, :)
    end type
contains
    subroutine solve (f, mean, peak)
        type(field), intent(inout) :: f
        real(8), intent(out) :: mean, peak
        call px_parallel_for_with (1, size (f%grid, 2), fill_column, f, px_writes (f%grid))
        mean = 0
        peak = -huge (peak)
        call px_parallel_reduce (1, size (f%grid, 2), add_column, [px_sum_of (mean), px_max_of (peak)], context=f)
    end subroutine

    recursive subroutine fill_column (j, f)
        integer, intent(in) :: j
        type(field), intent(inout) :: f
        integer :: i, n ! private, because they are declared here
        n = size (f%grid, 1)
        do i = 1, n
            f%grid(i, j) = sum (1 / sqrt ((f%charges(1, :) - 1d0 * i / n)**2 + (f%charges(2, :) - 1d0 * j / n)**2 + 1))
        end do
    end subroutine

    recursive subroutine add_column (j, mean, peak, f)
        integer, intent(in) :: j
        real(8), intent(inout) :: mean, peak
        type(field), intent(in) :: f
        mean = mean + sum (f%grid(:, j)) / size (f%grid)
        peak = max (peak, maxval (f%grid(:, j)))
    end subroutine
end module

program potential
    use electrostatics
    implicit none
    type(field) :: f
    real(8) :: mean, peak
    integer :: k

    call px_start ()
    f%charges = reshape ([(sin (1d0 * k), cos (3d0 * k), k = 1, 5000)], [2, 5000])
    allocate (f%grid(200, 200))
    call solve (f, mean, peak)
    print '(a, f0.3, a, f0.3)', 'mean potential: ', mean, ', maximum: ', peak
end program
