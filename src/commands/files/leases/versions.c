/* A process that has opened a file reads on after the file is replaced or removed. A worker fetches a large file in
 * parts, so the submitter keeps the last such files of each attempt open. */
#include <fcntl.h>

#include "base/descriptor.h"
#include "commands/files/leases/state.h"

static bool is_version (const file_state *kept, const file_state *wanted)
{
    file_state unlinked = *kept;
    unlinked.ctime_ns = wanted->ctime_ns;
    return kept->mode && file_state_holds (&unlinked, wanted);
}

static void drop (leases *all, lease *of, size_t index)
{
    if (!of->versions[index].state.mode)
        return;
    pxi_descriptor_close (of->versions[index].fd);
    of->versions[index].state.mode = 0;
    all->n_fds--;
}

void versions_keep (leases *all, lease *of, facts *with, const record *want)
{
    uint32_t why;
    for (size_t i = 0; i < VERSIONS_MAX; i++) {
        if (file_state_holds (&of->versions[i].state, &want->state))
            return;
    }
    int fd = leases_have_room (all) ? facts_open (with, want->path, &want->state, &why) : -1;
    if (fd < 0)
        return;
    size_t index = of->n_versions++ % VERSIONS_MAX;
    drop (all, of, index);
    of->versions[index].state = want->state;
    of->versions[index].state.n_links = facts_state (with, want->path).state.n_links;
    of->versions[index].fd = fd;
    all->n_fds++;
}

/* Removing a name changes the ctime, so only size and mtime can show that the content is the same. */
int versions_open (const lease *of, const file_state *wanted)
{
    struct stat status;
    for (size_t i = 0; i < VERSIONS_MAX; i++) {
        if (!wanted->mode || !file_state_holds (&of->versions[i].state, wanted) ||
            fstat (of->versions[i].fd, &status) != 0)
            continue;
        const file_state now = file_state_of (&status);
        if (is_version (&now, wanted) && now.n_links != of->versions[i].state.n_links)
            return fcntl (of->versions[i].fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    }
    return -1;
}

void versions_drop (leases *all, lease *of)
{
    for (size_t i = 0; i < VERSIONS_MAX; i++)
        drop (all, of, i);
}
