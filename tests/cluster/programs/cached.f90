! A loop whose items allocate arrays, and call the library of caches.c, which is declared as scratch.
module cached_items
    use, intrinsic :: iso_c_binding
    implicit none
    integer, parameter :: n_items = 12
    integer(c_long) :: values(n_items)
    integer :: processes(n_items)
    interface
        integer(c_long) function cache_call (kind, x) bind(c)
            import
            character(kind=c_char), value :: kind
            integer(c_long), value :: x
        end function
    end interface
contains
    recursive subroutine item (i)
        integer, intent(in) :: i
        integer(c_long), allocatable :: numbers(:)
        integer :: k
        allocate (numbers(0))
        do k = 1, 100 * i
            numbers = [numbers, cache_call ('v', int (k, c_long))]
        end do
        values(i) = sum (pack (numbers, mod (numbers, 3_c_long) == 0))
        processes(i) = getpid ()
    end subroutine
end module

program cached
    use, intrinsic :: iso_fortran_env, only: error_unit
    use cached_items
    use peerexec
    implicit none
    call px_start ()
    call px_scratch_library ('libcaches')
    call px_parallel_for (1, n_items, item, [px_writes (values), px_writes (processes)])
    print *, values
    write (error_unit, '(a, i0)') 'remote ', count (processes /= getpid ())
end program
