! What release 0.6.0 added to parallel loops in Fortran: scattered writes, slot numbers, and nested loops.
program scatter
    use peerexec
    implicit none
    integer, parameter :: n = 24
    integer :: squares(n)
    integer, allocatable :: buffers(:)

    call px_start ()
    call px_nest_loops ()
    allocate (buffers(0:px_loop_slots () - 1))
    call px_parallel_for (1, n, fill, [px_writes_anywhere (squares), px_scratch (buffers)])
    print '(i0, 1x, i0)', squares(1), squares(n)
contains
    recursive subroutine fill (i)
        integer, intent(in) :: i
        buffers(px_loop_slot ()) = i * i
        squares(n + 1 - i) = buffers(px_loop_slot ())
    end subroutine
end program
