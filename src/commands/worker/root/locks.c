/* File locks. A shared lock joins the read set, and the submitter holds it during the commit. An exclusive lock on a
 * file that the submitter has cannot be honoured from here, so it aborts. Among the processes of one command, this
 * host's kernel does the work: each owner locks a descriptor of its own on the node's scratch file. */
#include <errno.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "commands/worker/root/state.h"

typedef struct holder {
    const node *file;
    uint64_t owner;
    int fd;
} holder;

static holder *find (const vroot *in, const node *file, uint64_t owner)
{
    holder *all = (void *)in->locks.bytes;
    for (size_t i = 0; i < in->locks.size / sizeof *all; i++) {
        if (!file || (all[i].file == file && (all[i].owner == owner || owner == LOCKS_ANY_OWNER)))
            return &all[i];
    }
    return NULL;
}

void locks_release (vroot *in, const node *file, uint64_t owner)
{
    for (holder *found; (found = find (in, file, owner));) {
        /* a child that is just being forked has the descriptor, too */
        fcntl (found->fd, F_OFD_SETLK, &(struct flock){.l_type = F_UNLCK});
        pxi_file_lock (found->fd, LOCK_UN);
        pxi_descriptor_close (found->fd);
        in->locks.size -= sizeof *found;
        *found = *(holder *)(void *)(in->locks.bytes + in->locks.size);
    }
}

int locks_call (vroot *in, node *file, uint64_t owner, bool is_whole, lock_call call,
                struct flock *range)
{
    const holder *own = find (in, file, owner);
    if (range->l_type == F_UNLCK && !own)
        return 0;
    if (range->l_type == F_WRLCK && !file->is_new && file->state.n_links)
        return root_abort_at (in, ABORT_LOCK, file, NULL);
    tree_observe (file, file->is_new ? 0 : is_whole ? SAW_FLOCKED : SAW_LOCKED);
    file->is_locked = true;
    if (!own) {
        const holder made = {file, owner, content_scratch (in, file)};
        if (made.fd >= 0)
            text_add (&in->locks, (const char *)&made, sizeof made);
        if (!(own = find (in, file, owner))) {
            pxi_descriptor_close (made.fd);
            return root_fail (in);
        }
    }
    int how = range->l_type == F_UNLCK ? LOCK_UN : range->l_type == F_RDLCK ? LOCK_SH : LOCK_EX;
    range->l_pid = 0;
    if (is_whole ? pxi_file_lock (own->fd, how | LOCK_NB) == PXI_LOCK_DONE
                 : fcntl (own->fd, call == LOCK_TEST ? F_OFD_GETLK : F_OFD_SETLK, range) == 0) {
        range->l_pid = 0;
        return 0;
    }
    return call != LOCK_WAIT && errno == EAGAIN ? EAGAIN
                                                : root_abort_at (in, ABORT_LOCK, file, NULL);
}
