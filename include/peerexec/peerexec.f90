! Parallel loops over the program's own memory, for Fortran 2018. Compile this file with the program:
!
!     gfortran -O2 -frecursive $(pkg-config --variable=fortran peerexec) program.f90 $(pkg-config --libs peerexec)
!
! The body of a loop is a subroutine. A context argument gives it the caller's variables:
!
!         call px_start ()
!         ...
!         call px_parallel_for_with (1, height, draw_row, scene, px_writes (scene%image))
!     ...
!     subroutine draw_row (y, scene)
!         integer, intent(in) :: y
!         type(scene_type), intent(inout) :: scene
!         ...
!
! Remote hosts run items in a snapshot of this process. loop.h and docs/guides/loops.md have the rules.
module peerexec
    use, intrinsic :: iso_c_binding
    use, intrinsic :: iso_fortran_env, only: error_unit, int32, int64, real32, real64
    implicit none
    private
    public :: px_start, px_memory, px_writes, px_writes_anywhere, px_scratch, px_snapshot_exclude
    public :: px_loop_slot, px_loop_slots, px_nest_loops, px_scratch_library
    public :: px_parallel_for, px_parallel_sum, px_parallel_min, px_parallel_max, px_parallel_reduce
    public :: px_parallel_for_with, px_total, px_sum_of, px_min_of, px_max_of

    integer, parameter :: memory_end = 0, memory_rows = 1, memory_scratch = 4, memory_anywhere = 5 ! px_memory_kind
    integer, parameter :: by_sum = 1, by_min = 2, by_max = 3
    integer, parameter :: of_int32 = 1, of_int64 = 2, of_real32 = 3, of_real64 = 4
    integer, parameter :: totals_max = 8, alignment = 16

    type, bind(c) :: c_memory ! px_memory of loop.h
        integer(c_int64_t) :: kind = memory_end
        type(c_ptr) :: address = c_null_ptr
        integer(c_size_t) :: size = 0
        integer(c_int64_t) :: first = 0, last = 0
    end type

    type, bind(c) :: c_loop ! px_loop of loop.h
        integer(c_size_t) :: size = 0
        type(c_ptr) :: name = c_null_ptr
        integer(c_int64_t) :: line = 0
        type(c_funptr) :: code = c_null_funptr
        integer(c_int64_t) :: begin = 0, end = 0
        type(c_ptr) :: memory = c_null_ptr, context = c_null_ptr
        type(c_funptr) :: run = c_null_funptr, make_total = c_null_funptr, combine = c_null_funptr, &
                          free_total = c_null_funptr, isolate = c_null_funptr, pack = c_null_funptr, &
                          unpack = c_null_funptr, survey = c_null_funptr, destroy = c_null_funptr, &
                          unpack_moved = c_null_funptr
        integer(c_size_t) :: total_size = 0
    end type

    type, bind(c) :: c_packing ! px_packing of call.h
        integer(c_int64_t) :: broadcast_key
        type(c_funptr) :: reserve
    end type

    !> Memory that the items of a loop may change. px_writes (), px_writes_anywhere () and px_scratch () create it.
    type :: px_memory
        private
        type(c_memory) :: memory
        logical :: has_lower = .false.
    end type

    !> A total of a reduction. px_sum_of (), px_min_of () and px_max_of () create it.
    type :: px_total
        private
        type(c_memory) :: memory
        integer :: operation = 0, numbers = 0       ! 0 = the loop has a procedure that combines it
        integer(c_size_t) :: offset = 0             ! in the block of all partial totals
    end type

    ! The context of a loop's callbacks.
    type :: items
        type(c_funptr) :: body = c_null_funptr
        logical :: is_int32 = .false.               ! the kind of the body's index
        type(c_ptr) :: context = c_null_ptr         ! the body's last argument
        integer :: n_arguments = 0                  ! of the body, after the index
        type(c_funptr) :: combine = c_null_funptr
        integer :: n_totals = 0
        type(px_total) :: totals(totals_max)
        integer(c_size_t) :: total_size = 0         ! in bytes, of all totals; 0 = the loop is no reduction
    end type

    abstract interface
        subroutine item_int32 (i)
            import
            integer(int32), intent(in) :: i
        end subroutine
        subroutine item_int64 (i)
            import
            integer(int64), intent(in) :: i
        end subroutine
        ! Totals and the context have any type, and are passed by their addresses. On the supported CPUs, the address of
        ! the index is also that of a default integer with the same value, and a procedure ignores surplus arguments.
        subroutine item_with_one (i, a)
            import
            integer(int64), intent(in) :: i
            type(c_ptr), value :: a
        end subroutine
        subroutine item_with_many (i, a, b, c, d, e, f, g, h, k)
            import
            integer(int64), intent(in) :: i
            type(c_ptr), value :: a, b, c, d, e, f, g, h, k
        end subroutine
        subroutine combiner (total, part)
            import
            type(c_ptr), value :: total, part
        end subroutine
        type(c_ptr) function reserver (packing, is_broadcast, size) bind(c)
            import
            type(c_ptr), value :: packing
            integer(c_int), value :: is_broadcast
            integer(c_size_t), value :: size
        end function
    end interface

    interface
        !> Return the slot number of the calling item, from 0 to px_loop_slots () - 1. Items that run at the same time
        !> in one process have different numbers, so the number can select a temporary buffer.
        integer(c_int) function px_loop_slot () bind(c, name='px_loop_slot')
            import
        end function
        !> Return how many slot numbers there are. The count never changes, so read it after px_start ().
        integer(c_int) function px_loop_slots () bind(c, name='px_loop_slots')
            import
        end function
        !> Let nested loops, and loops of several threads, run in parallel from now on. By default, they are serial.
        !> If an outer item has a slot number, its inner items borrow it one at a time. loop.h has the rules.
        subroutine px_nest_loops () bind(c, name='px_nest_loops')
        end subroutine
        subroutine c_start (argc, argv) bind(c, name='px_start')
            import
            type(c_ptr), value :: argc, argv
        end subroutine
        integer(c_int) function c_loop_run (loop, total) bind(c, name='px_loop_run')
            import
            type(c_loop) :: loop
            type(c_ptr) :: total
        end function
        integer(c_int) function c_exclude (address, size) bind(c, name='px_snapshot_exclude')
            import
            type(c_ptr), value :: address
            integer(c_size_t), value :: size
        end function
        integer(c_int) function c_scratch_library (name) bind(c, name='px_scratch_library')
            import
            character(kind=c_char) :: name(*)
        end function
        type(c_ptr) function c_calloc (n, size) bind(c, name='calloc')
            import
            integer(c_size_t), value :: n, size
        end function
        subroutine c_free (block) bind(c, name='free')
            import
            type(c_ptr), value :: block
        end subroutine
    end interface

    !> Call `body (i)` in parallel for each i from `first` to `last`, inclusive, and wait for all calls:
    !> px_parallel_for (first, last, body [, outputs] [, name]). `i` is intent(in), with the kind of `last`.
    !> `outputs` is one px_memory, such as px_writes (a), or an array of them. `name` is the loop's branch point.
    interface px_parallel_for
        module procedure for_int32, for_int64
    end interface

    !> Run a reduction with your own operation, or with several totals. The two procedures below describe these forms.
    interface px_parallel_reduce
        module procedure px_parallel_reduce, reduce_several
    end interface

contains

    !> Read the --px- options of the command line, and let later loops use the cluster. The options stay in the
    !> command line, so users should put them after the program's own arguments.
    subroutine px_start ()
        call c_start (c_null_ptr, c_null_ptr)
    end subroutine

    recursive subroutine fail (message)
        character(*), intent(in) :: message
        write (error_unit, '(2a)') 'peerexec: ', message
        flush (error_unit)
        error stop 1
    end subroutine

    ! ---- outputs --------------------------------------------------------------------------------

    recursive integer(int64) function index_of (i)
        class(*), intent(in) :: i
        index_of = 0
        select type (i)
        type is (integer(int32))
            index_of = i
        type is (integer(int64))
            index_of = i
        class default
            call fail ('a bound is not an integer of 4 or 8 bytes')
        end select
    end function

    ! Describe all bytes of a variable. `caller` names the public procedure in messages.
    recursive type(c_memory) function memory_of (variable, caller) result (memory)
        type(*), target :: variable(..)
        character(*), intent(in) :: caller
        if (any (shape (variable, int64) < 0)) &
            call fail (caller // ' cannot know the size of an assumed-size array: pass a section, as in a(:, 1:n)')
        if (size (variable, kind=int64) == 0) return
        if (.not. is_contiguous (variable)) &
            call fail (caller // ' needs a contiguous array: pass the whole array, or a range of its last index')
        memory%address = c_loc (variable)
        memory%size = sizeof (variable)
    end function

    !> Declare that item i writes the slice of `array` whose last index is i, such as array(i) or array(:, :, i).
    !> Fortran does not pass lower bounds, so `lower` gives that of the last index. Its default is the loop's first
    !> index if the array has exactly one slice for each item, and else 1.
    recursive type(px_memory) function px_writes (array, lower) result (output)
        class(*), target :: array(..)
        class(*), intent(in), optional :: lower
        integer(int64) :: n_slices
        if (rank (array) == 0) call fail ('px_writes () needs an array: use a reduction to compute a scalar')
        output%memory = memory_of (array, 'px_writes ()')
        output%has_lower = present (lower)
        n_slices = size (array, rank (array), int64)
        output%memory%kind = memory_rows
        output%memory%size = output%memory%size / max (n_slices, 1_int64)
        output%memory%first = 1
        if (present (lower)) output%memory%first = index_of (lower)
        output%memory%last = output%memory%first + n_slices
    end function

    !> Declare that items write different elements of `array`, in any pattern. An item may read only the elements that
    !> it changes, and those that no item writes.
    recursive type(px_memory) function px_writes_anywhere (array) result (output)
        class(*), target :: array(..)
        output%memory = memory_of (array, 'px_writes_anywhere ()')
        output%has_lower = .true.
        output%memory%kind = memory_anywhere
        output%memory%last = size (array, kind=int64)
        output%memory%size = output%memory%size / max (output%memory%last, 1_int64)
    end function

    !> Declare a scalar or an array that any item may change, such as statistics or a cache. Remote changes are
    !> discarded, so no result may depend on them.
    recursive type(px_memory) function px_scratch (variable) result (output)
        class(*), target :: variable(..)
        output%memory = memory_of (variable, 'px_scratch ()')
        output%memory%kind = memory_scratch
    end function

    !> Declare the memory of a loaded shared library, such as 'libfoo', as scratch in all later loops.
    recursive subroutine px_scratch_library (name)
        character(*), intent(in) :: name
        if (c_scratch_library (trim (name) // c_null_char) /= 0) &
            call fail ('px_scratch_library (): ' // trim (name) // ' is not loaded, or is the runtime of a language')
    end subroutine

    !> Keep all pages that a variable touches out of later snapshots.
    recursive subroutine px_snapshot_exclude (variable)
        class(*), target :: variable(..)
        type(c_memory) :: memory
        memory = memory_of (variable, 'px_snapshot_exclude ()')
        if (c_exclude (memory%address, memory%size) /= 0) call fail ('px_snapshot_exclude (): out of memory')
    end subroutine

    ! ---- the callbacks of px_loop ---------------------------------------------------------------

    ! Return the address of one total in a block of partial totals.
    recursive type(c_ptr) function part_of (block, total)
        type(c_ptr), value :: block
        type(px_total), intent(in) :: total
        part_of = transfer (transfer (block, 0_c_intptr_t) + total%offset, block)
    end function

    recursive integer(c_int) function run_items (of, begin, end, total) bind(c, name='')
        type(c_ptr), value :: of, total
        integer(c_int64_t), value :: begin, end
        type(items), pointer :: loop
        procedure(item_int32), pointer :: body_int32
        procedure(item_int64), pointer :: body_int64
        procedure(item_with_one), pointer :: with_one
        procedure(item_with_many), pointer :: with_many
        type(c_ptr) :: a(totals_max + 1)
        integer(int64) :: i
        call c_f_pointer (of, loop)
        a = loop%context
        do i = 1, loop%n_totals
            a(i) = part_of (total, loop%totals(i))
        end do
        if (loop%n_arguments > 1) then
            call c_f_procpointer (loop%body, with_many)
            do i = begin, end - 1
                call with_many (i, a(1), a(2), a(3), a(4), a(5), a(6), a(7), a(8), a(9))
            end do
        else if (loop%n_arguments == 1) then
            call c_f_procpointer (loop%body, with_one)
            do i = begin, end - 1
                call with_one (i, a(1))
            end do
        else if (loop%is_int32) then
            call c_f_procpointer (loop%body, body_int32)
            do i = begin, end - 1
                call body_int32 (int (i, int32))
            end do
        else
            call c_f_procpointer (loop%body, body_int64)
            do i = begin, end - 1
                call body_int64 (i)
            end do
        end if
        run_items = 0
    end function

    recursive subroutine copy (to, from, size)
        type(c_ptr), value :: to, from
        integer(c_size_t), value :: size
        integer(c_int8_t), pointer, contiguous :: new(:), old(:)
        integer(c_size_t) :: i
        call c_f_pointer (to, new, [size])
        call c_f_pointer (from, old, [size])
        do i = 1, size
            new(i) = old(i)
        end do
    end subroutine

    ! A partial sum starts as zeros, and any other partial total as a copy of the total.
    recursive type(c_ptr) function make_total (of) result (total) bind(c, name='')
        type(c_ptr), value :: of
        type(items), pointer :: loop
        integer :: k
        call c_f_pointer (of, loop)
        total = c_calloc (1_c_size_t, loop%total_size)
        do k = 1, merge (loop%n_totals, 0, c_associated (total))
            associate (one => loop%totals(k))
                if (one%operation /= by_sum) call copy (part_of (total, one), one%memory%address, one%memory%size)
            end associate
        end do
    end function

    recursive subroutine combine_numbers (of, total, part)
        type(px_total), intent(in) :: of
        type(c_ptr), value :: total, part
        integer(int32), pointer :: i4(:), j4(:)
        integer(int64), pointer :: i8(:), j8(:)
        real(real32), pointer :: x4(:), y4(:)
        real(real64), pointer :: x8(:), y8(:)
        select case (of%numbers)
        case (of_int32)
            call c_f_pointer (total, i4, [of%memory%size / 4])
            call c_f_pointer (part, j4, [of%memory%size / 4])
            if (of%operation == by_sum) i4 = i4 + j4
            if (of%operation == by_min) i4 = min (i4, j4)
            if (of%operation == by_max) i4 = max (i4, j4)
        case (of_int64)
            call c_f_pointer (total, i8, [of%memory%size / 8])
            call c_f_pointer (part, j8, [of%memory%size / 8])
            if (of%operation == by_sum) i8 = i8 + j8
            if (of%operation == by_min) i8 = min (i8, j8)
            if (of%operation == by_max) i8 = max (i8, j8)
        case (of_real32)
            call c_f_pointer (total, x4, [of%memory%size / 4])
            call c_f_pointer (part, y4, [of%memory%size / 4])
            if (of%operation == by_sum) x4 = x4 + y4
            if (of%operation == by_min) x4 = min (x4, y4)
            if (of%operation == by_max) x4 = max (x4, y4)
        case (of_real64)
            call c_f_pointer (total, x8, [of%memory%size / 8])
            call c_f_pointer (part, y8, [of%memory%size / 8])
            if (of%operation == by_sum) x8 = x8 + y8
            if (of%operation == by_min) x8 = min (x8, y8)
            if (of%operation == by_max) x8 = max (x8, y8)
        end select
    end subroutine

    recursive integer(c_int) function combine_totals (of, total, part) bind(c, name='')
        type(c_ptr), value :: of, total, part
        type(items), pointer :: loop
        procedure(combiner), pointer :: combine
        integer :: k
        call c_f_pointer (of, loop)
        if (c_associated (loop%combine)) then
            call c_f_procpointer (loop%combine, combine)
            call combine (total, part)
        else
            do k = 1, loop%n_totals
                call combine_numbers (loop%totals(k), part_of (total, loop%totals(k)), part_of (part, loop%totals(k)))
            end do
        end if
        combine_totals = 0
    end function

    ! The empty `associate` blocks mark arguments as used, for programs that compile with -Wall.
    recursive subroutine free_total (of, total) bind(c, name='')
        type(c_ptr), value :: of, total
        associate (unused => of); end associate
        call c_free (total)
    end subroutine

    recursive integer(c_int) function pack_total (of, begin, end, total, packing) bind(c, name='')
        type(c_ptr), value :: of, total, packing
        integer(c_int64_t), value :: begin, end
        type(items), pointer :: loop
        type(c_packing), pointer :: to
        procedure(reserver), pointer :: reserve
        associate (unused => end - begin); end associate
        call c_f_pointer (of, loop)
        call c_f_pointer (packing, to)
        call c_f_procpointer (to%reserve, reserve)
        call copy (reserve (packing, 0_c_int, loop%total_size), total, loop%total_size)
        pack_total = 0
    end function

    recursive integer(c_int) function unpack_total (of, begin, end, total, bytes, size) bind(c, name='')
        type(c_ptr), value :: of, total, bytes
        integer(c_int64_t), value :: begin, end
        integer(c_size_t), value :: size
        type(items), pointer :: loop
        associate (unused => end - begin); end associate
        call c_f_pointer (of, loop)
        unpack_total = merge (0, 1, size == loop%total_size)
        if (unpack_total == 0) call copy (total, bytes, size)
    end function

    ! ---- loops ----------------------------------------------------------------------------------

    ! Make the list for px_loop, in which the default lower bounds are resolved.
    recursive subroutine list_memory (loop, outputs, list)
        type(c_loop), intent(in) :: loop
        type(px_memory), intent(in), optional, target :: outputs(..)
        type(c_memory), allocatable, intent(out) :: list(:)
        type(c_memory) :: given
        type(px_memory), pointer :: each(:)
        integer :: i, n
        n = 0
        if (present (outputs)) n = size (outputs)
        allocate (list(n + 1))
        if (n == 0) return
        given = memory_of (outputs, 'a list of outputs')
        call c_f_pointer (given%address, each, [n])
        do i = 1, n
            list(i) = each(i)%memory
            if (each(i)%has_lower .or. list(i)%last - list(i)%first /= loop%end - loop%begin) cycle
            list(i)%first = loop%begin
            list(i)%last = loop%end
        end do
    end subroutine

    ! Run a loop. A reduction adds its sums to their variables, and replaces the other totals.
    recursive subroutine run_loop (first, last, of, outputs, name)
        class(*), intent(in) :: first, last
        type(items), intent(in), target :: of
        type(px_memory), intent(in), optional :: outputs(..)
        character(*), intent(in), optional :: name
        type(c_memory), allocatable, target :: list(:)
        character(128, c_char), target :: point
        type(c_loop) :: loop
        type(c_ptr) :: result
        integer :: k
        point = 'parallel_do' // c_null_char
        if (present (name)) then
            if (name /= '') point = name(:min (len_trim (name), len (point) - 1)) // c_null_char
        end if
        loop%size = c_sizeof (loop)
        loop%name = c_loc (point)
        loop%code = of%body
        loop%begin = index_of (first)
        loop%end = index_of (last) + 1
        call list_memory (loop, outputs, list)
        loop%memory = c_loc (list)
        loop%context = c_loc (of)
        loop%run = c_funloc (run_items)
        if (of%total_size > 0) then
            loop%make_total = c_funloc (make_total)
            loop%combine = c_funloc (combine_totals)
            loop%free_total = c_funloc (free_total)
            loop%pack = c_funloc (pack_total)
            loop%unpack = c_funloc (unpack_total)
            loop%total_size = of%total_size
        end if
        if (c_loop_run (loop, result) /= 0) call fail ('a parallel loop ran out of memory')
        if (.not. c_associated (result)) return
        do k = 1, of%n_totals
            associate (one => of%totals(k))
                if (one%operation == by_sum) call combine_numbers (one, one%memory%address, part_of (result, one))
                if (one%operation /= by_sum) call copy (one%memory%address, part_of (result, one), one%memory%size)
            end associate
        end do
        call c_free (result)
    end subroutine

    recursive subroutine for_int32 (first, last, body, outputs, name)
        class(*), intent(in) :: first
        integer(int32), intent(in) :: last
        procedure(item_int32) :: body
        type(px_memory), intent(in), optional :: outputs(..)
        character(*), intent(in), optional :: name
        call run_loop (first, last, items (c_funloc (body), is_int32=.true.), outputs, name)
    end subroutine

    recursive subroutine for_int64 (first, last, body, outputs, name)
        class(*), intent(in) :: first
        integer(int64), intent(in) :: last
        procedure(item_int64) :: body
        type(px_memory), intent(in), optional :: outputs(..)
        character(*), intent(in), optional :: name
        call run_loop (first, last, items (c_funloc (body)), outputs, name)
    end subroutine

    ! Describe a body that takes partial totals, and then a context if there is one.
    recursive type(items) function items_of (body, totals, context) result (of)
        type(c_funptr), value :: body
        type(px_total), intent(in) :: totals(:)
        class(*), optional, target :: context(..)
        type(c_memory) :: memory
        integer :: k
        if (size (totals) > totals_max) call fail ('a reduction has more than 8 totals: put some into an array')
        if (present (context)) memory = memory_of (context, 'a context')
        of = items (body, context=memory%address, n_totals=size (totals))
        of%n_arguments = size (totals) + merge (1, 0, present (context))
        do k = 1, size (totals)
            if (totals(k)%memory%size == 0) call fail ('the total of a reduction is an empty array')
            of%totals(k) = totals(k)
            of%totals(k)%offset = (of%total_size + alignment - 1) / alignment * alignment
            of%total_size = of%totals(k)%offset + totals(k)%memory%size
        end do
    end function

    !> Like px_parallel_for (), but call `body (i, context)`. `context` is any variable, usually of a derived type. The
    !> body declares it with `type`, not `class`, and an array with an explicit shape. Since 0.7.
    recursive subroutine px_parallel_for_with (first, last, body, context, outputs, name)
        class(*), intent(in) :: first, last
        external :: body
        class(*), target :: context(..)
        type(px_memory), intent(in), optional :: outputs(..)
        character(*), intent(in), optional :: name
        call run_loop (first, last, items_of (c_funloc (body), [px_total ::], context), outputs, name)
    end subroutine

    ! ---- reductions -----------------------------------------------------------------------------

    recursive logical function has_type (total, example)
        class(*), intent(in) :: total(..), example
        has_type = same_type_as (total, example)
    end function

    ! A complex sum is a sum of twice as many reals.
    recursive type(px_total) function total_of (total, operation) result (of)
        class(*), target :: total(..)
        integer, value :: operation
        of = px_total (memory_of (total, 'a reduction'), operation)
        if (has_type (total, 0_int32)) of%numbers = of_int32
        if (has_type (total, 0_int64)) of%numbers = of_int64
        if (has_type (total, 0.0_real32)) of%numbers = of_real32
        if (has_type (total, 0.0_real64)) of%numbers = of_real64
        if (operation == by_sum) then
            if (has_type (total, (0.0_real32, 0.0_real32))) of%numbers = of_real32
            if (has_type (total, (0.0_real64, 0.0_real64))) of%numbers = of_real64
        end if
        if (of%numbers == 0) &
            call fail ('a sum, minimum or maximum needs numbers of 4 or 8 bytes: use px_parallel_reduce ()')
    end function

    !> Declare a total as for px_parallel_sum (). Since 0.7.
    recursive type(px_total) function px_sum_of (total)
        class(*), intent(inout), target :: total(..)
        px_sum_of = total_of (total, by_sum)
    end function

    !> Declare a total as for px_parallel_min (). Since 0.7.
    recursive type(px_total) function px_min_of (total)
        class(*), intent(inout), target :: total(..)
        px_min_of = total_of (total, by_min)
    end function

    !> Declare a total as for px_parallel_max (). Since 0.7.
    recursive type(px_total) function px_max_of (total)
        class(*), intent(inout), target :: total(..)
        px_max_of = total_of (total, by_max)
    end function

    !> Reduce up to eight totals in one loop. With `[px_sum_of (energy), px_max_of (error)]`, the loop calls
    !> `body (i, energy_part, error_part [, context])`. Since 0.7.
    recursive subroutine reduce_several (first, last, body, totals, outputs, name, context)
        class(*), intent(in) :: first, last
        external :: body
        type(px_total), intent(in) :: totals(:)
        type(px_memory), intent(in), optional :: outputs(..)
        character(*), intent(in), optional :: name
        class(*), optional, target :: context(..)
        call run_loop (first, last, items_of (c_funloc (body), totals, context), outputs, name)
    end subroutine

    !> Run a loop like px_parallel_for (), and add the contributions of its items to `total`, which is an integer, real
    !> or complex scalar or array. `body (i, part)` adds item i to a partial total. It declares `part` with the type and
    !> the explicit shape of `total`. The result has the same bits on every cluster. With `context=`, as for
    !> px_parallel_for_with (), all reductions call `body (i, part, context)`.
    recursive subroutine px_parallel_sum (first, last, body, total, outputs, name, context)
        class(*), intent(in) :: first, last
        external :: body
        class(*), intent(inout), target :: total(..)
        type(px_memory), intent(in), optional :: outputs(..)
        character(*), intent(in), optional :: name
        class(*), optional, target :: context(..)
        call reduce_several (first, last, body, [px_sum_of (total)], outputs, name, context)
    end subroutine

    !> Like px_parallel_sum (), for the minimum of `total` and all items. `body (i, part)` lowers a partial minimum.
    recursive subroutine px_parallel_min (first, last, body, total, outputs, name, context)
        class(*), intent(in) :: first, last
        external :: body
        class(*), intent(inout), target :: total(..)
        type(px_memory), intent(in), optional :: outputs(..)
        character(*), intent(in), optional :: name
        class(*), optional, target :: context(..)
        call reduce_several (first, last, body, [px_min_of (total)], outputs, name, context)
    end subroutine

    !> Like px_parallel_sum (), for the maximum of `total` and all items. `body (i, part)` raises a partial maximum.
    recursive subroutine px_parallel_max (first, last, body, total, outputs, name, context)
        class(*), intent(in) :: first, last
        external :: body
        class(*), intent(inout), target :: total(..)
        type(px_memory), intent(in), optional :: outputs(..)
        character(*), intent(in), optional :: name
        class(*), optional, target :: context(..)
        call reduce_several (first, last, body, [px_max_of (total)], outputs, name, context)
    end subroutine

    !> Like px_parallel_sum (), for any associative operation. `combine (a, b)` adds the partial total b, whose items
    !> come later, to a. Each partial total starts as a copy of `total`, so `total` must be the operation's identity.
    !> Its type may have no allocatable components.
    recursive subroutine px_parallel_reduce (first, last, body, combine, total, outputs, name, context)
        class(*), intent(in) :: first, last
        external :: body, combine
        class(*), intent(inout), target :: total(..)
        type(px_memory), intent(in), optional :: outputs(..)
        character(*), intent(in), optional :: name
        class(*), optional, target :: context(..)
        type(items) :: of
        of = items_of (c_funloc (body), [px_total (memory_of (total, 'a reduction'))], context)
        of%combine = c_funloc (combine)
        call run_loop (first, last, of, outputs, name)
    end subroutine
end module
