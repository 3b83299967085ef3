/* Links whose key is removed. Each gets a successor, which carries all that is sent from then on. What is on its way
 * along the old link arrives, and answers may still come by it for a while: so no work is lost when it ends. A peer
 * that has only the old key gets no successor, and is out. */
#include <string.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "net/link.h"
#include "net/part.h"
#include "net/socket.h"

#define ENDS_NS (10 * PXI_SECOND)      /* for peers that read their key file a little later */
#define AGAIN_NS (1 * PXI_SECOND)      /* between trials to make a successor */
#define ENDS_BUSY_NS (60 * PXI_SECOND) /* and for a large message that is on its way */

static bool is_accepted (const pxi_stream *stream, uint64_t key)
{
    for (uint32_t i = 0; i < stream->n_keys; i++) {
        if (stream->keys[i].id == key)
            return true;
    }
    return false;
}

static void end_soon (pxi_stream *stream, pxi_stream_link *link)
{
    link->ends_ns = pxi_clock_ns () + ENDS_NS;
    pxi_list_add_last (&stream->ending, &link->in_ending);
}

void pxi_renew_check (pxi_stream *stream, pxi_stream_link *link)
{
    if (!is_accepted (stream, link->key) && !link->ends_ns)
        end_soon (stream, link);
}

/* Make another link to its address. The peer there may get the new key a little later than we do. */
static void call_successor (pxi_stream *stream, pxi_stream_link *link)
{
    const pxi_address address = link->address;
    link->called_ns = pxi_clock_ns ();
    pxi_link_hide (stream, link);
    pxi_gone_forget (&stream->failed, &address);
    if (!pxi_stream_open (stream, &address))
        pxi_stream_call (stream, &address);
}

static void renew_link (pxi_stream *stream, pxi_stream_link *link)
{
    if (!link->ends_ns)
        end_soon (stream, link);
    if (link->address.kind)
        call_successor (stream, link);
}

void pxi_renew_hear (pxi_stream *stream, pxi_stream_link *link)
{
    bool refused = link->assembly.header.number;
    uint64_t id = link->id;
    stream->config.outdated (stream->config.context);
    link = pxi_map_pointer (&stream->by_id, id); /* other links may have pushed it out */
    if (link && refused)
        renew_link (stream, link);
}

/* The last bytes of a large message are lost if the link closes before the far end has them. */
static bool is_busy (const pxi_stream_link *link)
{
    return pxi_sender_waits (&link->sender) || link->channel.unsent_size ||
           pxi_sender_since_ns (&link->sender) || link->assembly.n_messages;
}

void pxi_renew_expire (pxi_stream *stream, uint64_t now_ns)
{
    PXI_LIST_EACH_OF_SAFE (pxi_stream_link, link, in_ending, &stream->ending) {
        if (now_ns >= link->ends_ns + (is_busy (link) ? ENDS_BUSY_NS : 0))
            pxi_link_close (stream, link, PXI_STREAM_GONE);
    }
    PXI_LIST_EACH_OF (pxi_stream_link, link, in_ending, &stream->ending) {
        if (!link->address.kind || now_ns - link->called_ns < AGAIN_NS ||
            pxi_map_pointer (&stream->by_address, link->hash))
            continue;
        /* that may close another link: the rest has its turn later */
        call_successor (stream, link);
        return;
    }
}

/* ---- other keys ------------------------------------------------------------------------------- */

/* Listeners of keys that stay are kept. */
void pxi_renew_listen (pxi_stream *stream, const pxi_keys *keys)
{
    pxi_stream_key former[PXI_CLUSTER_KEYS_MAX];
    uint32_t n_former = stream->n_keys;
    memcpy (former, stream->keys, sizeof former);
    stream->n_keys = keys->n;
    for (uint32_t i = 0; i < keys->n; i++) {
        pxi_stream_key *key = &stream->keys[i];
        *key = (pxi_stream_key){keys->all[i].id, -1};
        for (uint32_t k = 0; k < n_former; k++) {
            if (former[k].id == key->id) {
                key->listener = former[k].listener;
                former[k].listener = -1;
            }
        }
        if (key->listener < 0 && stream->address.kind && stream->config.near)
            key->listener =
                pxi_opening_listen (stream, pxi_near_listen (key->id, &stream->address));
    }
    for (uint32_t k = 0; k < n_former; k++)
        pxi_descriptor_close (former[k].listener);
}

/* Programs without anybody who has them read their key file again hear of it from others. */
static void tell_all (pxi_stream *stream)
{
    PXI_LIST_EACH_OF (pxi_stream_link, link, in_stream, &stream->links) {
        if (link->state >= PXI_LINK_SILENT && !link->sender.broken)
            pxi_link_say (stream, link, PXI_PART_RENEW, !is_accepted (stream, link->key), 0);
    }
}

/* Opening a link may close another one: begin again after each. */
static void renew_links (pxi_stream *stream)
{
    for (bool found = true; found;) {
        found = false;
        PXI_LIST_EACH_OF (pxi_stream_link, link, in_stream, &stream->links) {
            found = link->state >= PXI_LINK_SILENT && !link->ends_ns &&
                    !is_accepted (stream, link->key);
            if (!found)
                continue;
            renew_link (stream, link);
            break;
        }
    }
}

px_err pxi_stream_rekey (pxi_stream *stream, const pxi_keys *keys)
{
    pxi_tls_cluster *tls = NULL;
    px_err err = stream->far ? pxi_tls_cluster_new (keys, &tls) : PX_OK;
    if (err != PX_OK)
        return err;
    pxi_tls_cluster_free (&stream->tls);
    stream->tls = tls;
    pxi_renew_listen (stream, keys);
    tell_all (stream);
    renew_links (stream);
    return PX_OK;
}
