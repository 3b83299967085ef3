/* The text that kernels print. Drivers write it to the standard output of this process, which is therefore a file in
 * memory. A pipe could fill up while the helper waits for the kernel. */
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "device/helper/state.h"

void pxi_helper_capture_output (pxi_helper *helper)
{
    const int fd = memfd_create ("px_printf", MFD_CLOEXEC);
    fflush (stdout);
    helper->captures =
        fd >= 0 && fcntl (fd, F_SETFL, O_APPEND) == 0 && dup2 (fd, STDOUT_FILENO) >= 0;
    pxi_descriptor_close (fd);
}

void pxi_helper_pass_output (pxi_helper *helper, uint64_t chunk)
{
    pxi_device_message message;
    fflush (stdout);
    if (!helper->captures || lseek (STDOUT_FILENO, 0, SEEK_END) <= 0)
        return;
    for (off_t at = 0; chunk && at <= PXI_DEVICE_PRINTED_MAX;) {
        pxi_device_message_init (&message, PXI_DEVICE_MSG_PRINTED, chunk);
        const ssize_t size =
            pxi_file_read_at (STDOUT_FILENO, message.text, sizeof message.text - 1, at);
        if (size <= 0)
            break;
        message.text[size] = '\0';
        message.text_size = (uint32_t)size + 1;
        pxi_device_send (helper->config->fd, &message, -1);
        at += size;
    }
    helper->captures = ftruncate (STDOUT_FILENO, 0) == 0;
}
