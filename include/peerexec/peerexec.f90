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
    use, intrinsic :: iso_fortran_env, only: compiler_options, compiler_version, error_unit, int32, int64, &
                                             real32, real64
    implicit none
    private
    public :: px_start, px_memory, px_writes, px_writes_anywhere, px_scratch, px_snapshot_exclude
    public :: px_loop_slot, px_loop_slots, px_nest_loops, px_scratch_library
    public :: px_parallel_for, px_parallel_sum, px_parallel_min, px_parallel_max, px_parallel_reduce
    public :: px_parallel_for_with, px_total, px_sum_of, px_min_of, px_max_of

    integer, parameter :: memory_end = 0, memory_rows = 1, memory_scratch = 4, memory_anywhere = 5 ! px_memory_kind
    integer, parameter :: by_sum = 1, by_min = 2, by_max = 3
    ! The type of a section plus 256 times the size of its elements.
    integer, parameter :: of_int32 = 1 + 4 * 256, of_int64 = 1 + 8 * 256, of_real32 = 3 + 4 * 256, &
                          of_real64 = 3 + 8 * 256, of_complex32 = 4 + 8 * 256, of_complex64 = 4 + 16 * 256
    integer, parameter :: totals_max = 8, alignment = 16, rank_max = 15
    integer, parameter :: scratch_runs_max = 512 ! the library compares each entry of a loop's list with each other one

    character(*), parameter :: or_unknown = ', or gfortran has not set its strides: pass a contiguous array ' // &
                                            'that is not polymorphic, and was not allocated by an assignment'

    ! Threads would share the local variables that gfortran makes static. This file is compiled with the program, so its
    ! own options tell whether there are any. Of an option and its negation, gfortran lists only the last one.
    character(*), parameter :: options = ' ' // compiler_options () // ' '
    logical, parameter :: saves_all = index (options, ' -fno-automatic ') > 0
    logical, parameter :: implies_recursive = index (options, ' -fmax-stack-var-size=') == 0 .and. &
                                              index (options, ' -fopenmp ') + index (options, ' -fopenacc ') > 0
    logical, parameter :: saves_large = index (options, ' -frecursive ') == 0 .and. .not. implies_recursive
    character(*), parameter :: advice = ': compile all Fortran files, including peerexec.f90, with -frecursive'
    character(200, c_char), target :: why_all = 'threads would share the local variables that -fno-automatic ' // &
                                                'makes static' // advice // ' instead' // c_null_char
    character(200, c_char), target :: why_large = 'threads would share the large local arrays that gfortran ' // &
                                                  'makes static' // advice // c_null_char

    type, bind(c) :: c_memory ! px_memory of loop.h
        integer(c_int64_t) :: kind = memory_end
        type(c_ptr) :: address = c_null_ptr
        integer(c_size_t) :: size = 0
        integer(c_int64_t) :: first = 0, last = 0
    end type

    type, bind(c) :: c_section ! px_fortran_section of fortran.h
        integer(c_intptr_t) :: address
        integer(c_size_t) :: element_size, run_size, slack
        integer(c_int64_t) :: n_runs
        integer(c_int32_t) :: rank, type, is_uncertain, is_like_copy
        integer(c_int64_t) :: extents(rank_max), strides(rank_max)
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
        type(c_ptr) :: why_one_thread = c_null_ptr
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
        type(c_section) :: section                  ! only of scratch memory
    end type

    !> A total of a reduction. px_sum_of (), px_min_of () and px_max_of () create it.
    type :: px_total
        private
        type(c_section) :: section
        integer :: operation = 0                    ! 0 = the loop has a procedure that combines it
    end type

    ! The context of a loop's callbacks.
    type :: items
        type(c_funptr) :: body = c_null_funptr
        logical :: is_int32 = .false.               ! the kind of the body's index
        type(c_ptr) :: context = c_null_ptr         ! the body's last argument
        integer(c_size_t) :: copied_size = 0        ! in bytes, of a context that may be a copy; else 0
        integer :: n_arguments = 0                  ! of the body, after the index
        type(c_funptr) :: combine = c_null_funptr
        integer :: n_totals = 0
        type(px_total), pointer :: totals(:) => null ()
        integer(c_size_t) :: offsets(totals_max) = 0 ! of the totals in a block of partial totals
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
        ! Two interfaces of c_find_section (). With bind(c), gfortran would convert the descriptor.
        subroutine class_finder (variable, element_size, section)
            import
            class(*), target :: variable(..)
            integer(c_size_t), value :: element_size
            type(c_section), intent(out) :: section
        end subroutine
        subroutine number_finder (variable, element_size, section)
            import
            type(*), target :: variable(..)
            integer(c_size_t), value :: element_size
            type(c_section), intent(out) :: section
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
        subroutine c_find_section (descriptor, element_size, section) bind(c, name='px_fortran_find_section')
            import
            type(c_ptr), value :: descriptor, section
            integer(c_size_t), value :: element_size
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
        type(c_ptr) function c_memcpy (to, from, size) bind(c, name='memcpy')
            import
            type(c_ptr), value :: to, from
            integer(c_size_t), value :: size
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

    ! ---- sections -------------------------------------------------------------------------------

    recursive type(c_ptr) function pointer_to (address)
        integer(c_intptr_t), value :: address
        pointer_to = transfer (address, c_null_ptr)
    end function

    ! Return the address of a run of a section. The first run has the index 0.
    recursive type(c_ptr) function run_of (section, index)
        type(c_section), intent(in) :: section
        integer(int64), value :: index
        integer(c_intptr_t) :: address
        integer(int64) :: k
        address = section%address
        do k = 1, section%rank - 1
            address = address + mod (index, section%extents(k)) * section%strides(k)
            index = index / section%extents(k)
        end do
        if (section%rank > 0) address = address + index * section%strides(section%rank)
        run_of = pointer_to (address)
    end function

    ! Find the elements of a variable of any type. `caller` names the public procedure in messages.
    !
    ! Only class(*) accepts a type with type-bound procedures. For a component such as bodies%x, gfortran then passes a
    ! copy, or the address of the records, which gives an uncertain section.
    recursive subroutine find_section (variable, caller, section)
        class(*), target :: variable(..)
        character(*), intent(in) :: caller
        type(c_section), intent(out) :: section
        procedure(class_finder), pointer :: find
        call c_f_procpointer (c_funloc (c_find_section), find)
        call find (variable, storage_size (variable, c_size_t) / 8, section)
        if (section%n_runs > 0) return
        if (size (variable, kind=int64) < 0) &
            call fail (caller // ' cannot know the size of an assumed-size array: pass a section, as in a(:, 1:n)')
        section = c_section (0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0)
    end subroutine

    ! gfortran 15 and 16 pass a copy of a component, and never copy it back. It looks like an array that starts at 0.
    recursive logical function may_be_copy (section)
        type(c_section), intent(in) :: section
        type(c_section) :: probe
        type(c_memory) :: records(2)
        may_be_copy = section%is_like_copy /= 0
        if (.not. may_be_copy) return
        call find_section (records%last, 'a probe', probe)
        may_be_copy = probe%is_like_copy /= 0
    end function

    recursive subroutine refuse_copy (section, caller)
        type(c_section), intent(in) :: section
        character(*), intent(in) :: caller
        if (may_be_copy (section)) &
            call fail (caller // ' cannot locate a component such as bodies%x, of which gfortran passes a copy: ' // &
                       'pass a contiguous array. If it is one, and starts at index 0, pass it as a(:)')
    end subroutine

    recursive logical function has_gaps (section)
        type(c_section), intent(in) :: section
        has_gaps = section%n_runs > 1 .or. section%is_uncertain /= 0
    end function

    recursive integer(c_size_t) function numbers_of (section)
        type(c_section), intent(in) :: section
        numbers_of = section%type + 256 * section%element_size
    end function

    ! Declare all bytes between the ends of a section as elements that items may write. A remote change to a gap is then
    ! validated and applied like one to the section, so other outputs can lie in the gaps, and no change is lost.
    recursive type(c_memory) function hull_of (section) result (hull)
        type(c_section), intent(in) :: section
        integer(c_intptr_t) :: low, high, reach
        integer(c_size_t) :: element_size
        integer(int64) :: k
        low = section%address
        high = low + section%run_size + section%slack
        element_size = common_divisor (section%element_size, section%slack)
        do k = 1, section%rank
            reach = (section%extents(k) - 1) * section%strides(k)
            low = low + min (reach, 0_c_intptr_t)
            high = high + max (reach, 0_c_intptr_t)
            element_size = common_divisor (element_size, abs (section%strides(k)))
        end do
        hull = c_memory (memory_anywhere, pointer_to (low), element_size)
        hull%last = (high - low) / max (element_size, 1_c_size_t)
    end function

    recursive integer(c_size_t) function common_divisor (a, b) result (divisor)
        integer(c_size_t), value :: a, b
        divisor = a
        if (b /= 0) divisor = common_divisor (b, mod (a, b))
    end function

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

    !> Declare that item i writes the slice of `array` whose last index is i, such as array(i) or array(:, :, i).
    !> Fortran does not pass lower bounds, so `lower` gives that of the last index. Its default is the loop's first
    !> index if the array has exactly one slice for each item, and else 1. An array that is not contiguous is treated
    !> as by px_writes_anywhere ().
    recursive type(px_memory) function px_writes (array, lower) result (output)
        class(*), target :: array(..)
        class(*), intent(in), optional :: lower
        type(c_section) :: section
        integer(int64) :: n_slices, first
        if (rank (array) == 0) call fail ('px_writes () needs an array: use a reduction to compute a scalar')
        call find_section (array, 'px_writes ()', section)
        if (has_gaps (section)) then
            output%memory = hull_of (section)
            return
        end if
        output%has_lower = present (lower)
        first = 1
        if (present (lower)) first = index_of (lower)
        n_slices = size (array, rank (array), int64)
        output%memory = c_memory (memory_rows, pointer_to (section%address), &
                                  section%run_size / max (n_slices, 1_int64), first, first + n_slices)
    end function

    !> Declare that items write different elements of `array`, in any pattern. An item may read only the elements that
    !> it changes, and those that no item writes.
    recursive type(px_memory) function px_writes_anywhere (array) result (output)
        class(*), target :: array(..)
        type(c_section) :: section
        call find_section (array, 'px_writes_anywhere ()', section)
        output%memory = hull_of (section)
    end function

    !> Declare a scalar or an array that any item may change, such as statistics or a cache. Remote changes are
    !> discarded, so no result may depend on them. A section with more than 512 contiguous parts is treated as by
    !> px_writes_anywhere ().
    recursive type(px_memory) function px_scratch (variable) result (output)
        class(*), target :: variable(..)
        call find_section (variable, 'px_scratch ()', output%section)
        output%memory%kind = memory_scratch
        if (output%section%n_runs > scratch_runs_max .or. output%section%is_uncertain /= 0) &
            output%memory = hull_of (output%section)
    end function

    !> Declare the memory of a loaded shared library, such as 'libfoo', as scratch in all later loops.
    recursive subroutine px_scratch_library (name)
        character(*), intent(in) :: name
        if (c_scratch_library (trim (name) // c_null_char) /= 0) &
            call fail ('px_scratch_library (): ' // trim (name) // ' is not loaded, or is the runtime of a language')
    end subroutine

    !> Keep all pages from the first to the last element of a variable out of later snapshots.
    recursive subroutine px_snapshot_exclude (variable)
        class(*), target :: variable(..)
        type(c_section) :: section
        type(c_memory) :: hull
        call find_section (variable, 'px_snapshot_exclude ()', section)
        call refuse_copy (section, 'px_snapshot_exclude ()')
        hull = hull_of (section)
        if (c_exclude (hull%address, hull%last * hull%size) /= 0) call fail ('px_snapshot_exclude (): out of memory')
    end subroutine

    ! ---- the callbacks of px_loop ---------------------------------------------------------------

    recursive type(c_ptr) function part_of (block, offset)
        type(c_ptr), value :: block
        integer(c_size_t), value :: offset
        part_of = pointer_to (transfer (block, 0_c_intptr_t) + offset)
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
            a(i) = part_of (total, loop%offsets(i))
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
        to = c_memcpy (to, from, size)
    end subroutine

    ! A partial sum starts as zeros, and any other partial total as a copy of the total.
    recursive type(c_ptr) function make_total (of) result (total) bind(c, name='')
        type(c_ptr), value :: of
        type(items), pointer :: loop
        integer(int64) :: run
        integer :: k
        call c_f_pointer (of, loop)
        total = c_calloc (1_c_size_t, loop%total_size)
        do k = 1, merge (loop%n_totals, 0, c_associated (total))
            associate (one => loop%totals(k)%section)
                if (loop%totals(k)%operation == by_sum) cycle
                do run = 0, one%n_runs - 1
                    call copy (part_of (total, loop%offsets(k) + run * one%run_size), run_of (one, run), one%run_size)
                end do
            end associate
        end do
    end function

    ! Combine `size` bytes. A complex sum is a sum of twice as many reals.
    recursive subroutine combine_numbers (of, total, part, size)
        type(px_total), intent(in) :: of
        type(c_ptr), value :: total, part
        integer(c_size_t), value :: size
        integer(int32), pointer :: i4(:), j4(:)
        integer(int64), pointer :: i8(:), j8(:)
        real(real32), pointer :: x4(:), y4(:)
        real(real64), pointer :: x8(:), y8(:)
        select case (numbers_of (of%section))
        case (of_int32)
            call c_f_pointer (total, i4, [size / 4])
            call c_f_pointer (part, j4, [size / 4])
            if (of%operation == by_sum) i4 = i4 + j4
            if (of%operation == by_min) i4 = min (i4, j4)
            if (of%operation == by_max) i4 = max (i4, j4)
        case (of_int64)
            call c_f_pointer (total, i8, [size / 8])
            call c_f_pointer (part, j8, [size / 8])
            if (of%operation == by_sum) i8 = i8 + j8
            if (of%operation == by_min) i8 = min (i8, j8)
            if (of%operation == by_max) i8 = max (i8, j8)
        case (of_real32, of_complex32)
            call c_f_pointer (total, x4, [size / 4])
            call c_f_pointer (part, y4, [size / 4])
            if (of%operation == by_sum) x4 = x4 + y4
            if (of%operation == by_min) x4 = min (x4, y4)
            if (of%operation == by_max) x4 = max (x4, y4)
        case (of_real64, of_complex64)
            call c_f_pointer (total, x8, [size / 8])
            call c_f_pointer (part, y8, [size / 8])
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
                associate (one => loop%totals(k), offset => loop%offsets(k))
                    call combine_numbers (one, part_of (total, offset), part_of (part, offset), &
                                          one%section%n_runs * one%section%run_size)
                end associate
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

    ! Make the list for px_loop. It has an entry for each run of scratch memory, and no default lower bounds.
    recursive subroutine list_memory (loop, outputs, list)
        type(c_loop), intent(in) :: loop
        type(px_memory), intent(in) :: outputs(:)
        type(c_memory), allocatable, intent(out) :: list(:)
        integer(int64) :: i, n, run
        allocate (list(1 + sum (merge (outputs%section%n_runs, 1_int64, outputs%memory%kind == memory_scratch))))
        n = 0
        do i = 1, size (outputs)
            if (outputs(i)%memory%kind == memory_scratch) then
                do run = 0, outputs(i)%section%n_runs - 1
                    n = n + 1
                    list(n) = c_memory (memory_scratch, run_of (outputs(i)%section, run), outputs(i)%section%run_size)
                end do
                cycle
            end if
            n = n + 1
            list(n) = outputs(i)%memory
            if (list(n)%kind /= memory_rows .or. outputs(i)%has_lower) cycle
            if (list(n)%last - list(n)%first /= loop%end - loop%begin) cycle
            list(n)%first = loop%begin
            list(n)%last = loop%end
        end do
    end subroutine

    ! Add the sums of a finished reduction to their variables, and replace the other totals.
    recursive subroutine store_totals (of, block)
        type(items), intent(in) :: of
        type(c_ptr), value :: block
        type(c_ptr) :: part
        integer(int64) :: run
        integer :: k
        do k = 1, of%n_totals
            associate (one => of%totals(k)%section)
                do run = 0, one%n_runs - 1
                    part = part_of (block, of%offsets(k) + run * one%run_size)
                    if (of%totals(k)%operation == by_sum) then
                        call combine_numbers (of%totals(k), run_of (one, run), part, one%run_size)
                    else
                        call copy (run_of (one, run), part, one%run_size)
                    end if
                end do
            end associate
        end do
    end subroutine

    pure recursive logical function declares (list, address)
        type(c_memory), allocatable, intent(in) :: list(:)
        type(c_ptr), value :: address
        integer :: i
        declares = .false.
        if (.not. allocated (list)) return
        do i = 1, size (list)
            declares = declares .or. c_associated (list(i)%address, address)
        end do
    end function

    ! Changes to a context that is a copy would be lost. The copy of a declared component would have another address.
    recursive subroutine run_loop (first, last, of, outputs, name)
        class(*), intent(in) :: first, last
        type(items), intent(in), target :: of
        type(px_memory), intent(in), optional, target :: outputs(..)
        character(*), intent(in), optional :: name
        type(px_memory), pointer :: each(:)
        type(c_memory), allocatable, target :: list(:)
        character(128, c_char), target :: point
        integer(c_int8_t), allocatable :: old_context(:)
        integer(c_int8_t), pointer :: context(:)
        type(c_loop) :: loop
        type(c_ptr) :: result
        point = 'parallel_do' // c_null_char
        if (present (name)) then
            if (name /= '') point = name(:min (len_trim (name), len (point) - 1)) // c_null_char
        end if
        loop%size = c_sizeof (loop)
        loop%name = c_loc (point)
        loop%code = of%body
        loop%begin = index_of (first)
        loop%end = index_of (last) + 1
        if (present (outputs)) then
            if (.not. is_contiguous (outputs)) call fail ('a list of outputs is not contiguous: put it into [ ]')
            call c_f_pointer (c_loc (outputs), each, [size (outputs)])
            call list_memory (loop, each, list)
            loop%memory = c_loc (list)
        end if
        loop%context = c_loc (of)
        loop%run = c_funloc (run_items)
        if (saves_large) loop%why_one_thread = c_loc (why_large)
        if (saves_all) loop%why_one_thread = c_loc (why_all)
        if (of%total_size > 0) then
            loop%make_total = c_funloc (make_total)
            loop%combine = c_funloc (combine_totals)
            loop%free_total = c_funloc (free_total)
            loop%pack = c_funloc (pack_total)
            loop%unpack = c_funloc (unpack_total)
            loop%total_size = of%total_size
        end if
        if (of%copied_size > 0 .and. .not. declares (list, of%context)) then
            call c_f_pointer (of%context, context, [of%copied_size])
            allocate (old_context, source=context)
        end if
        if (c_loop_run (loop, result) /= 0) call fail ('a parallel loop ran out of memory')
        if (allocated (old_context)) then
            if (any (context /= old_context)) &
                call fail ('a loop has changed its context, which is no output, or is a copy of a component ' // &
                           'such as bodies%x: pass the whole array, and declare it with px_writes ()')
        end if
        if (.not. c_associated (result)) return
        call store_totals (of, result)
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

    recursive subroutine check_total (total, operation)
        type(c_section), intent(in) :: total
        integer, intent(in) :: operation
        if (total%n_runs == 0) &
            call fail ('the total of a reduction is empty, or an assumed-size array: pass a section, as in a(1:n)')
        if (operation == 0 .or. any (numbers_of (total) == [of_int32, of_int64, of_real32, of_real64])) return
        if (operation == by_sum .and. any (numbers_of (total) == [of_complex32, of_complex64])) return
        call fail ('a sum, minimum or maximum needs numbers of 4 or 8 bytes: use px_parallel_reduce ()')
    end subroutine

    ! Describe a body that takes partial totals, and then a context if there is one.
    recursive type(items) function items_of (body, totals, context) result (of)
        type(c_funptr), value :: body
        type(px_total), intent(in), target :: totals(:)
        class(*), optional, target :: context(..)
        type(c_section) :: section
        integer :: k
        if (size (totals) > totals_max) call fail ('a reduction has more than 8 totals: put some into an array')
        of%body = body
        of%totals => totals
        of%n_totals = size (totals)
        of%n_arguments = size (totals) + merge (1, 0, present (context))
        do k = 1, size (totals)
            call check_total (totals(k)%section, totals(k)%operation)
            of%offsets(k) = (of%total_size + alignment - 1) / alignment * alignment
            of%total_size = of%offsets(k) + totals(k)%section%n_runs * totals(k)%section%run_size
        end do
        if (.not. present (context)) return
        call find_section (context, 'a context', section)
        if (has_gaps (section)) &
            call fail ('a context is not contiguous, as a(1, :) or the component bodies%x' // or_unknown)
        of%context = pointer_to (section%address)
        if (may_be_copy (section)) of%copied_size = section%run_size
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

    recursive subroutine refuse_uncertain (section, caller)
        type(c_section), intent(in) :: section
        character(*), intent(in) :: caller
        if (section%is_uncertain /= 0) &
            call fail (caller // ' cannot locate a component such as bodies%x' // or_unknown)
    end subroutine

    ! Describe a type(*) argument. gfortran copies a component into that argument and back. Version 12 also defines all
    ! its strides, so a pointer to a component is certain.
    !
    ! A bind(c) function would get the address of a component. But for one of an allocatable array, gfortran 12 to 16
    ! then add the component's offset to the address in the caller's own descriptor, which corrupts that array.
    recursive type(px_total) function total_of (total, operation) result (of)
        type(*), target :: total(..)
        integer, value :: operation
        logical, parameter :: has_strides = index (compiler_version (), 'version 12.') > 0
        procedure(number_finder), pointer :: find
        call c_f_procpointer (c_funloc (c_find_section), find)
        call find (total, 0_c_size_t, of%section)
        if (.not. has_strides) call refuse_uncertain (of%section, 'a reduction')
        of%operation = operation
    end function

    ! A copy would be gone before the loop runs. Only a copy has lower bounds of 0 in a type(*) argument.
    recursive type(px_total) function lasting_total_of (total, operation, caller) result (of)
        type(*), target :: total(..)
        integer, value :: operation
        character(*), intent(in) :: caller
        of = total_of (total, operation)
        if (of%section%is_like_copy /= 0) &
            call fail (caller // ' cannot locate a component such as bodies%x, of which gfortran passes a copy: ' // &
                       'reduce into a contiguous array, and assign that to the component')
    end function

    !> Declare a total as for px_parallel_sum (). Since 0.7.
    recursive type(px_total) function px_sum_of (total)
        type(*), intent(inout), target :: total(..)
        px_sum_of = lasting_total_of (total, by_sum, 'px_sum_of ()')
    end function

    !> Declare a total as for px_parallel_min (). Since 0.7.
    recursive type(px_total) function px_min_of (total)
        type(*), intent(inout), target :: total(..)
        px_min_of = lasting_total_of (total, by_min, 'px_min_of ()')
    end function

    !> Declare a total as for px_parallel_max (). Since 0.7.
    recursive type(px_total) function px_max_of (total)
        type(*), intent(inout), target :: total(..)
        px_max_of = lasting_total_of (total, by_max, 'px_max_of ()')
    end function

    !> Reduce up to eight totals in one loop. With `[px_sum_of (energy), px_max_of (error)]`, the loop calls
    !> `body (i, energy_part, error_part [, context])`. Since 0.7.
    recursive subroutine reduce_several (first, last, body, totals, outputs, name, context)
        class(*), intent(in) :: first, last
        external :: body
        type(px_total), intent(in), target :: totals(:)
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
        type(*), intent(inout), target :: total(..)
        type(px_memory), intent(in), optional :: outputs(..)
        character(*), intent(in), optional :: name
        class(*), optional, target :: context(..)
        call reduce_several (first, last, body, [total_of (total, by_sum)], outputs, name, context)
    end subroutine

    !> Like px_parallel_sum (), for the minimum of `total` and all items. `body (i, part)` lowers a partial minimum.
    recursive subroutine px_parallel_min (first, last, body, total, outputs, name, context)
        class(*), intent(in) :: first, last
        external :: body
        type(*), intent(inout), target :: total(..)
        type(px_memory), intent(in), optional :: outputs(..)
        character(*), intent(in), optional :: name
        class(*), optional, target :: context(..)
        call reduce_several (first, last, body, [total_of (total, by_min)], outputs, name, context)
    end subroutine

    !> Like px_parallel_sum (), for the maximum of `total` and all items. `body (i, part)` raises a partial maximum.
    recursive subroutine px_parallel_max (first, last, body, total, outputs, name, context)
        class(*), intent(in) :: first, last
        external :: body
        type(*), intent(inout), target :: total(..)
        type(px_memory), intent(in), optional :: outputs(..)
        character(*), intent(in), optional :: name
        class(*), optional, target :: context(..)
        call reduce_several (first, last, body, [total_of (total, by_max)], outputs, name, context)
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
        type(px_total), target :: totals(1)
        type(items) :: of
        call find_section (total, 'px_parallel_reduce ()', totals(1)%section)
        call refuse_copy (totals(1)%section, 'px_parallel_reduce ()')
        call refuse_uncertain (totals(1)%section, 'px_parallel_reduce ()')
        of = items_of (c_funloc (body), totals, context)
        of%combine = c_funloc (combine)
        call run_loop (first, last, of, outputs, name)
    end subroutine
end module
