! A nest whose inner body is an internal procedure of the outer one, so its trampoline is on the outer item's stack.
! The program checks its results, and prints how many inner items ran in another process than their outer item.
module planes
    use, intrinsic :: iso_c_binding
    use peerexec
    implicit none
    integer, parameter :: n_rows = 5, n_columns = 12, n_planes = 2
    integer :: cube(n_rows, n_columns, n_planes)
    interface
        subroutine usleep (microseconds) bind(c)
            import
            integer(c_int), value :: microseconds
        end subroutine
    end interface
contains
    recursive subroutine fill_plane (k, n_moved)
        integer, intent(in) :: k
        integer, intent(inout) :: n_moved
        integer, allocatable :: first(:)
        integer :: i, process
        first = [(i + (k - 1) * n_rows * n_columns, i = 1, n_rows)]
        process = getpid ()
        call px_parallel_sum (1, n_columns, fill_column, n_moved, px_writes (cube(:, :, k)))
    contains
        recursive subroutine fill_column (j, part)
            integer, intent(in) :: j
            integer, intent(inout) :: part
            call usleep (50000)
            cube(:, j, k) = first + (j - 1) * n_rows
            if (getpid () /= process) part = part + 1
        end subroutine
    end subroutine
end module

program nested
    use planes
    implicit none
    integer :: i, n_moved

    call px_start ()
    call px_nest_loops ()
    n_moved = 0
    call px_parallel_sum (1, n_planes, fill_plane, n_moved, px_writes (cube))
    if (any (cube /= reshape ([(i, i = 1, size (cube))], shape (cube)))) error stop 'wrong results'
    print '(i0)', n_moved
end program
