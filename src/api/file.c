/* The application's side of large files: reads and checks what it offers, and hands it to the agent. */
#include <peerexec/file.h>

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "agent/transfer/transfer.h"
#include "api/job.h"
#include "api/keep.h"
#include "api/peer.h"
#include "base/descriptor.h"
#include "base/digest.h"
#include "base/error.h"

/* Return 0 or an errno. */
static int read_file (int fd, px_file *file)
{
    struct stat status;
    pxi_digest digest;
    if (fstat (fd, &status) != 0)
        return errno;
    if (!S_ISREG (status.st_mode))
        return S_ISDIR (status.st_mode) ? EISDIR : EINVAL;
    if (pxi_digest_open_file (fd, &digest) != PX_OK)
        return errno;
    *file = (px_file){.size = (uint64_t)status.st_size};
    memcpy (file->digest, digest.bytes, sizeof file->digest);
    return 0;
}

px_err px_peer_offer (px_peer *peer, const char *path, px_file *file, char *why)
{
    PXI_KEEP_ERRNO;
    px_file offered;
    if (!peer || !path || !file)
        return PX_EINVAL;
    if (!pxi_agent_is_here (peer->agent))
        return pxi_fail (PX_ESTATE, why,
                         "%s: this peer can only be used by the process that opened it", path);
    int fd = pxi_standard_avoid (open (path, O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    int error = fd < 0 ? errno : read_file (fd, &offered);
    char *absolute = error ? NULL : realpath (path, NULL);
    if (!error && !absolute)
        error = errno;
    if (error) {
        pxi_descriptor_close (fd);
        return pxi_fail (error == ENOMEM ? PX_ENOMEM : PX_ESYSTEM, why, "%s: %s", path,
                         strerror (error));
    }
    px_err err = pxi_agent_offer (peer->agent, fd, absolute, &offered);
    free (absolute);
    if (err != PX_OK)
        return pxi_fail (err, why, "%s: %s", path, px_err_text (err));
    *file = offered;
    return PX_OK;
}

px_err px_peer_withdraw (px_peer *peer, const px_file *file)
{
    PXI_KEEP_ERRNO;
    if (!peer || !file)
        return PX_EINVAL;
    return pxi_agent_is_here (peer->agent) ? pxi_agent_withdraw (peer->agent, file) : PX_ESTATE;
}

px_err px_job_take_file (px_job *job, const px_file *file, const char *path, char *why)
{
    PXI_KEEP_ERRNO;
    if (!job || !file || !path)
        return PX_EINVAL;
    if (!pxi_job_is_here (job))
        return pxi_fail (PX_ESTALE, why,
                         "%s: only the process that submitted the job can retrieve the job's files",
                         path);
    return pxi_root_take_file (job->root, file, path, why);
}
