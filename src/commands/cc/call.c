#include "commands/cc/call.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"

bool call_send (int to, const call_packet *packet, const void *bytes, size_t size)
{
    pxi_attachment room;
    struct iovec part = {(void *)(uintptr_t)packet, sizeof *packet};
    struct msghdr header = {.msg_iov = &part, .msg_iovlen = 1};
    int file = size ? pxi_descriptor_memory ("call") : -1;
    bool is_ready = !size || (file >= 0 && pxi_file_write (file, bytes, size));
    if (file >= 0)
        pxi_attach (&header, &room, file);
    bool is_sent = is_ready && sendmsg (to, &header, MSG_NOSIGNAL | MSG_DONTWAIT) == sizeof *packet;
    pxi_descriptor_close (file);
    return is_sent;
}

static bool read_file (int fd, text *to)
{
    off_t size = lseek (fd, 0, SEEK_END);
    to->bytes = size > 0 ? malloc ((size_t)size) : NULL;
    to->size = to->room = to->bytes ? (size_t)size : 0;
    return to->bytes && pxi_file_read_at (fd, to->bytes, to->size, 0) == size;
}

bool call_receive (int from, call_packet *packet, text *file)
{
    pxi_attachment room;
    struct iovec part = {packet, sizeof *packet};
    struct msghdr header = {
        .msg_iov = &part, .msg_iovlen = 1, .msg_control = &room, .msg_controllen = sizeof room};
    ssize_t size;
    *file = (text){0};
    while ((size = recvmsg (from, &header, MSG_CMSG_CLOEXEC)) < 0 && errno == EINTR)
        continue;
    int fd = size > 0 ? pxi_attached (&header) : -1;
    bool is_whole = size == sizeof *packet && (fd < 0 || read_file (fd, file));
    pxi_descriptor_close (fd);
    packet->line[sizeof packet->line - 1] = '\0';
    return is_whole;
}

bool call_is_ours (int socket)
{
    struct ucred other;
    socklen_t size = sizeof other;
    return getsockopt (socket, SOL_SOCKET, SO_PEERCRED, &other, &size) == 0 &&
           other.uid == geteuid ();
}
