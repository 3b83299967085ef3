/* The file is replaced as a whole, by the thread of api/presence.c, so a slow disk does not delay the loop. */
#include "api/removed_hosts.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "agent/borders.h"
#include "base/file.h"
#include "base/text.h"
#include "store/cluster.h"
#include "store/removals.h"

/* A file that cannot be read may be of a later release, so it is not overwritten. */
void pxi_removed_hosts_read (pxi_removed_hosts *file, pxi_agent *agent)
{
    char why[PX_WHY_SIZE] = "it is damaged, or was written by a later release";
    pxi_text text = {0};
    if (!*file->path)
        return;
    const bool exists = access (file->path, F_OK) == 0;
    if ((exists && pxi_text_read (file->path, PXI_REMOVALS_TEXT_SIZE, &text, why) != PX_OK) ||
        !pxi_agent_restore_removals (agent, text.bytes)) {
        pxi_log (pxi_agent_log (agent), PX_LOG_WARNING, "cluster",
                 "cannot read %s: %s; delete the file, and restart this peer to get the removed "
                 "hosts from the other peers",
                 file->path, why);
        *file->path = '\0';
    }
    pxi_text_free (&text);
}

static bool save (void *context, const char *text)
{
    pxi_removed_hosts *to = context;
    pxi_new_file file;
    bool is_saved = pxi_cluster_make_folder (to->path, NULL) == PX_OK &&
                    pxi_file_begin (&file, to->path, PXI_FILE_SYNCED | PXI_FILE_ANEW);
    if (is_saved) {
        fputs (text, file.file);
        is_saved = pxi_file_end (&file);
    }
    to->error = is_saved ? 0 : errno;
    return is_saved;
}

void pxi_removed_hosts_update (pxi_removed_hosts *file, pxi_agent *agent)
{
    const bool had_failed = file->error != 0;
    if (*file->path)
        pxi_agent_save_removals (agent, save, file);
    if (file->error && !had_failed)
        pxi_log (pxi_agent_log (agent), PX_LOG_WARNING, "cluster",
                 "cannot write %s: %s; after a restart, this peer knows the removed hosts only "
                 "from the other peers",
                 file->path, strerror (file->error));
}
