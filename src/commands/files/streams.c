#include "commands/files/streams.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "cli/scratch.h"
#include "commands/files/rules.h"
#include "commands/files/unnamed.h"

enum {
    OPEN_SHARE = 4,     /* the streams of all commands may use this fraction of the descriptors */
    STREAMS_MAX = 4096, /* of one attempt */
};

static atomic_size_t n_open;

/* Temporary files are not taken, since most of them are gone when the command ends. */
static bool open_stream (received_stream *made, const exports *command, const char *path)
{
    char directory[PATH_MAX];
    struct rlimit limit;
    bool is_linkable = false;
    if (!(rules_judge (command, path, 0) & ALLOWS_WRITE) ||
        getrlimit (RLIMIT_NOFILE, &limit) != 0 || n_open >= limit.rlim_cur / OPEN_SHARE)
        return false;
    dev_t device = unnamed_find_directory (command, path, directory);
    if ((made->fd = unnamed_open (directory, device, &is_linkable)) < 0)
        return false;
    n_open++;
    made->directory = is_linkable ? strdup (directory) : NULL;
    return true;
}

void streams_end (received_stream *of)
{
    n_open -= of->fd >= 0;
    of->fd = pxi_descriptor_close (of->fd);
    free (of->directory);
    of->directory = NULL;
}

/* Return false if the stream is refused. It begins with an empty chunk. */
static bool receive (streams *to, const exports *command, const record *chunk)
{
    received_stream **at = &to->first;
    size_t n = 0;
    for (; *at && (*at)->id != chunk->state.inode; n++)
        at = &(*at)->next;
    bool is_data = chunk->kind == RECORD_DATA;
    if (!*at && is_data && !chunk->size && n < STREAMS_MAX && (*at = malloc (sizeof **at))) {
        **at = (received_stream){.id = chunk->state.inode, .fd = -1};
        return open_stream (*at, command, chunk->path);
    }
    if (*at && (!is_data || (*at)->fd < 0 ||
                !pxi_file_write_at ((*at)->fd, chunk->bytes, chunk->size, (off_t)chunk->offset)))
        streams_end (*at);
    return *at && (*at)->fd >= 0;
}

static void end_all (streams *of)
{
    for (received_stream *at; (at = of->first); free (at)) {
        of->first = at->next;
        streams_end (at);
    }
}

void streams_receive (streams *to, const exports *command, uint64_t attempt, record_reader chunks,
                      text *reply)
{
    if (attempt != to->attempt) {
        end_all (to);
        to->attempt = attempt;
    }
    for (record chunk; record_next (&chunks, &chunk);) {
        if (!receive (to, command, &chunk) && chunk.kind == RECORD_DATA)
            record_add (reply,
                        &(record){RECORD_REMOVE, .state.inode = chunk.state.inode, .path = "/"});
    }
}

received_stream *streams_find (streams *in, const record *data)
{
    struct stat status;
    received_stream *at = in ? in->first : NULL;
    while (at && at->id != data->state.inode)
        at = at->next;
    return at && fstat (at->fd, &status) == 0 && (uint64_t)status.st_size == data->state.size
               ? at
               : NULL;
}

/* ---- staged files ----------------------------------------------------------------------------- */

static bool has_directory (const streams *in, const char *path)
{
    EACH_PATH (at, in->directories) {
        if (!strcmp (at, path))
            return true;
    }
    return false;
}

bool streams_add_directory (streams *to, const char *path)
{
    if (!has_directory (to, path))
        text_push (&to->directories, path);
    return !to->directories.failed;
}

int streams_open_staged (const streams *in, const record *data)
{
    char directory[PATH_MAX];
    struct stat status;
    path_parent (data->path, directory);
    int fd = in && has_directory (in, directory)
                 ? open (data->path, O_RDWR | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC)
                 : -1;
    if (fd >= 0 && fstat (fd, &status) == 0 && S_ISREG (status.st_mode) && status.st_nlink == 1 &&
        (uint64_t)status.st_size == data->state.size)
        return fd;
    pxi_descriptor_close (fd);
    return errno = ESTALE, -1;
}

void streams_clear (streams *of)
{
    scratch removed;
    end_all (of);
    EACH_PATH (at, of->directories) {
        strcpy (removed.path, at);
        scratch_remove (&removed);
    }
    free (of->directories.bytes);
    of->directories = (text){0};
}
