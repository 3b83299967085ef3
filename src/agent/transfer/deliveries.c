/* Files that tasks have delivered wait in the stock until the application takes them. Two tasks may deliver the same
 * bytes: these are two deliveries of one file. The application may take more than the winner of two attempts has
 * delivered, which makes no difference, since it names files by their content. */
#include <stdlib.h>
#include <string.h>

#include "agent/root.h"
#include "agent/transfer/state.h"
#include "agent/transfer/transfer.h"
#include "base/error.h"
#include "store/stock.h"

struct pxi_delivery {
    struct pxi_delivery *next;
    px_file file;    /* its peer is the one that has delivered it */
    uint64_t number; /* number of the delivery at that peer */
    int fd;
    char path[];
};

static void add (pxi_root *root, struct pxi_delivery *delivery)
{
    delivery->next = root->deliveries;
    root->deliveries = delivery;
}

px_err pxi_root_deliver (pxi_root *root, const px_file *file, uint64_t number, int fd,
                         const char *path)
{
    size_t size = strlen (path) + 1;
    struct pxi_delivery *delivery = malloc (sizeof *delivery + size);
    if (!delivery) {
        pxi_stock_drop (fd, path);
        return PX_ENOMEM;
    }
    *delivery = (struct pxi_delivery){.file = *file, .number = number, .fd = fd};
    memcpy (delivery->path, path, size);
    pthread_mutex_lock (&root->lock);
    bool is_late = root->done;
    if (!is_late)
        add (root, delivery);
    pthread_mutex_unlock (&root->lock);
    if (is_late)
        pxi_deliveries_free (delivery);
    return is_late ? PX_ESTALE : PX_OK;
}

bool pxi_root_was_delivered (pxi_root *root, const px_file *file, uint64_t number)
{
    pthread_mutex_lock (&root->lock);
    const struct pxi_delivery *delivery = root->deliveries;
    while (delivery && (delivery->file.peer != file->peer || delivery->number != number))
        delivery = delivery->next;
    pthread_mutex_unlock (&root->lock);
    return delivery != NULL;
}

/* Take a delivery of this file out of the list; NULL = there is none. */
static struct pxi_delivery *take (pxi_root *root, const px_file *file)
{
    pthread_mutex_lock (&root->lock);
    struct pxi_delivery **at = &root->deliveries;
    while (*at && !pxi_file_same (&(*at)->file, file))
        at = &(*at)->next;
    struct pxi_delivery *delivery = *at;
    if (delivery)
        *at = delivery->next;
    pthread_mutex_unlock (&root->lock);
    return delivery;
}

px_err pxi_root_take_file (pxi_root *root, const px_file *file, const char *to, char *why)
{
    struct pxi_delivery *delivery = take (root, file);
    if (!delivery)
        return pxi_fail (PX_ESTALE, why,
                         "%s: no task has sent this file to the submitter, or the file has already "
                         "been retrieved",
                         to);
    px_err err = pxi_stock_take (delivery->fd, delivery->path, to, why);
    if (err == PX_OK) {
        free (delivery);
        return PX_OK;
    }
    pthread_mutex_lock (&root->lock);
    add (root, delivery);
    pthread_mutex_unlock (&root->lock);
    return err;
}

void pxi_deliveries_free (struct pxi_delivery *first)
{
    for (struct pxi_delivery *next; first; first = next) {
        next = first->next;
        pxi_stock_drop (first->fd, first->path);
        free (first);
    }
}
