! A body with a large local array, for test_fortran.py. With the argument 'together', each of the two items waits until
! the other one has filled its array. With 'alone', all items must run in one thread.
module columns
    use, intrinsic :: iso_c_binding
    use peerexec
    implicit none
    character(20) :: which
    logical, volatile :: is_filled(2) = .false.
    integer :: means(2)
    integer(c_long) :: threads(2)

    interface
        integer(c_int) function usleep (microseconds) bind(c)
            import
            integer(c_int), value :: microseconds
        end function
        integer(c_long) function pthread_self () bind(c)
            import
        end function
    end interface
contains
    ! Without the pause, the first thread could run both items before a second one starts.
    subroutine solve (j)
        integer, intent(in) :: j
        integer, volatile :: work(40000)
        integer :: unused
        work = j
        is_filled(j) = .true.
        unused = usleep (50000)
        do while (which == 'together' .and. .not. all (is_filled))
            unused = usleep (1000)
        end do
        means(j) = sum (work) / size (work)
        threads(j) = pthread_self ()
    end subroutine
end module

program locals
    use columns
    implicit none
    integer :: repeat
    call px_start ()
    call get_command_argument (1, which)
    do repeat = 1, 2
        is_filled = .false.
        call px_parallel_for (1, 2, solve, [px_writes (means), px_writes (threads)])
        if (any (means /= [1, 2])) error stop 'wrong result'
        if ((which == 'alone') .neqv. (threads(1) == threads(2))) error stop 'wrong number of threads'
    end do
    print '(a)', 'right'
end program
