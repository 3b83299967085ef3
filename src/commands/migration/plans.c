/* The layouts of the plans of releases 0.3.0 to 0.7.0. They never change. */
#include <stdlib.h>

#include "commands/migration/state.h"
#include "commands/protocol/modes.h"

/* All releases begin with the members up to `is_call`, except that 0.3.0 has another number in place of `nice`. */
enum { COMMON_SIZE = 167 };
static_assert (offsetof (command_plan, has_coordinator) == COMMON_SIZE,
               "list changed members below");

/* The offsets of a member in the plan of each release; 0 = it has none. Other members are 0 in a detached job. */
typedef struct member {
    size_t offset, size;
    uint16_t stored[RELEASES];
} member;

#define MEMBER(name) offsetof (command_plan, name), sizeof (((command_plan *)0)->name)
static const member MEMBERS[] = {
    {MEMBER (needs_gpu), {0, 172, 172, 170, 170}},
    {MEMBER (guards_input), {0, 0, 206, 204, 204}},
    {MEMBER (merges_outputs), {0, 0, 207, 205, 205}},
    {MEMBER (isolates), {0, 0, 209, 206, 206}},
    {MEMBER (ignores_mounts), {0, 0, 212, 207, 207}},
    {MEMBER (has_need), {0, 0, 213, 208, 208}},
    {MEMBER (learns), {0, 0, 0, 210, 210}},
    {MEMBER (fixes_local_slots), {0, 0, 0, 211, 211}},
    {MEMBER (fixes_remote_slots), {0, 0, 0, 212, 212}},
    {MEMBER (modes), {0, 0, 0, 216, 216}},
    {MEMBER (if_different), {0, 0, 0, 0, 224}},
    {MEMBER (machine), {0, 0, 0, 224, 240}},
    {MEMBER (branch_number), {0, 0, 0, 240, 256}},
};
enum { MAY_COPY_AT = 169, MUST_COPY_AT = 170 }; /* in 0.4.0 and 0.5.0, which lack `modes` */

static const struct layout {
    size_t plan_size;
    place_layout place;
} LAYOUTS[RELEASES] = {{200, {160, 8, 6}},
                       {208, {168, 11, 7}},
                       {216, {312, 12, 8}},
                       {248, {312, 12, 8}},
                       {264, {312, 12, 8}}};

static void read_head (const char *bytes, old_release release, command_plan *to)
{
    memset (to, 0, sizeof *to); /* the names of results depend on its padding, too */
    memcpy (to, bytes, COMMON_SIZE);
    for (const member *at = MEMBERS; at < MEMBERS + sizeof MEMBERS / sizeof *MEMBERS; at++) {
        if (at->stored[release])
            memcpy ((char *)to + at->offset, bytes + at->stored[release], at->size);
    }
    to->run = to->nonce;
    if (release == RELEASE_0_3)
        to->nice = 0;
    if (release <= RELEASE_0_5)
        to->modes = release == RELEASE_0_3 || bytes[MUST_COPY_AT]
                        ? MODES_COPY
                        : MODES_ROOT | (bytes[MAY_COPY_AT] ? MODES_COPY : 0);
}

/* Release 0.3.0 also listed the programs in a command's own directory. Today a host would have to have them. */
static void drop_own_programs (command_place *of)
{
    const char **programs = (void *)(uintptr_t)of->programs,
               **versions = (void *)(uintptr_t)of->versions;
    size_t n = 0;
    for (size_t i = 0; programs[i]; i++) {
        if (*programs[i] != '/' && strchr (programs[i], '/'))
            continue;
        programs[n] = programs[i];
        versions[n++] = versions[i];
    }
    programs[n] = versions[n] = NULL;
}

/* Release 0.3.0 had no group. Its list of software named bundles, which a detached job never carried. */
static void convert_place (command_place *of)
{
    const place_process stored = of->from;
    const size_t at = offsetof (place_process, group);
    memcpy ((char *)&of->from + offsetof (place_process, umask), (const char *)&stored + at,
            LAYOUTS[RELEASE_0_3].place.process_size - at);
    of->from.group = 0;
    free ((void *)(uintptr_t)of->software);
    of->software = NULL;
    drop_own_programs (of);
}

static bool read_as (const char *bytes, size_t size, old_release release, old_plan *to)
{
    const struct layout *layout = &LAYOUTS[release];
    if (size < layout->plan_size)
        return false;
    to->release = release;
    read_head (bytes, release, &to->head);
    const char *at = to->words = bytes + layout->plan_size, *end = bytes + size;
    const char **words = text_strings (&at, end, to->head.n_words);
    const bool is_read =
        words && place_read_as (at, (size_t)(end - at), &layout->place, &to->place);
    free ((void *)words);
    to->words_size = (size_t)(at - to->words);
    if (is_read && release == RELEASE_0_3)
        convert_place (&to->place);
    return is_read;
}

/* A layout fits if its place ends exactly with the plan. The smallest is tried first: a larger one could take the
 * beginning of a long command for members, whereas the NUL bytes of further members throw a smaller one off. */
bool old_plan_read (const char *bytes, size_t size, old_plan *read)
{
    for (old_release release = RELEASE_0_3; release < RELEASES; release++) {
        if (read_as (bytes, size, release, read))
            return true;
    }
    return false;
}
