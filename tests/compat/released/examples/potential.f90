! The electric potential of point charges on a grid, and its mean.
program potential
    use peerexec
    implicit none
    integer, parameter :: n = 200, n_charges = 5000
    real(8) :: charges(2, n_charges), grid(n, n), total
    integer :: k

    call px_start ()
    charges = reshape ([(sin (1d0 * k), cos (3d0 * k), k = 1, n_charges)], shape (charges))

    call px_parallel_for (1, n, fill_column, px_writes (grid))
    total = 0
    call px_parallel_sum (1, n, add_column, total)
    print '(a, f0.3)', 'mean potential: ', total / n**2
contains
    recursive subroutine fill_column (j)
        integer, intent(in) :: j
        integer :: i ! private, because it is declared here
        do i = 1, n
            grid(i, j) = sum (1 / sqrt ((charges(1, :) - 1d0 * i / n)**2 + (charges(2, :) - 1d0 * j / n)**2 + 1))
        end do
    end subroutine

    recursive subroutine add_column (j, part)
        integer, intent(in) :: j
        real(8), intent(inout) :: part
        part = part + sum (grid(:, j))
    end subroutine
end program
