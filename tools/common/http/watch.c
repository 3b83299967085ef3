/* The thread has the links to the peers and all that they have told. After a while without anybody who looks, it drops
 * both and sleeps. With many peers a round costs more, so rounds become rarer: the thread takes less than 1 % of a
 * processor. */
#include "common/http/watch.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/thread.h"
#include "core/limits.h"
#include "common/http/cluster.h"
#include "common/http/guard.h"

enum {
    PERIOD_MS = 1000,
    ANSWERS_MS = 500,  /* a slower answer is shown a round later */
    IDLE_MS = 15000,   /* nobody has looked for so long */
    SILENCE_MS = 5000, /* nobody answers: the key may have changed, so it is read again */
    SHARE = 170,       /* of its time, the thread computes one part in so many */
};

struct watch {
    const char *address, *key, *transport;
    int wake;
    pthread_t thread;
    pthread_mutex_t lock; /* of all below */
    pthread_cond_t changed;
    bool runs, ends;
    uint64_t wanted_ms, made_ms, number;
    struct MHD_Response *whole, *redacted; /* both or neither */
    struct MHD_Connection *waiting[WATCH_CONNECTIONS_MAX];
    uint32_t n_waiting;
};

static uint64_t now_ms (void)
{
    return pxi_clock_ns () / PXI_MS;
}

static uint64_t worked_ns (void)
{
    struct timespec time;
    clock_gettime (CLOCK_THREAD_CPUTIME_ID, &time);
    return (uint64_t)time.tv_sec * PXI_SECOND + (uint64_t)time.tv_nsec;
}

void watch_resume (struct MHD_Connection *connection, int wake)
{
    const uint64_t one = 1;
    MHD_resume_connection (connection);
    ssize_t size = write (wake, &one, sizeof one);
    (void)size; /* it is full only if it is readable */
}

/* With the lock. */
static void resume_all (struct watch *watch)
{
    for (uint32_t i = 0; i < watch->n_waiting; i++)
        watch_resume (watch->waiting[i], watch->wake);
    watch->n_waiting = 0;
}

/* Takes the text. NULL = out of memory. */
static struct MHD_Response *make_response (char *text)
{
    struct MHD_Response *response =
        text ? MHD_create_response_from_buffer (strlen (text), text, MHD_RESPMEM_MUST_FREE) : NULL;
    if (response)
        headers_add (response, "application/json");
    else
        free (text);
    return response;
}

static void drop_responses (struct MHD_Response *whole, struct MHD_Response *redacted)
{
    if (whole)
        MHD_destroy_response (whole);
    if (redacted)
        MHD_destroy_response (redacted);
}

static void publish (struct watch *watch, struct cluster *cluster)
{
    const struct snapshot texts = snapshot_write (cluster, now_ms ());
    struct MHD_Response *whole = make_response (texts.whole),
                        *redacted = make_response (texts.redacted);
    if (!whole || !redacted) {
        drop_responses (whole, redacted);
        return;
    }
    pthread_mutex_lock (&watch->lock);
    drop_responses (watch->whole, watch->redacted);
    watch->whole = whole;
    watch->redacted = redacted;
    watch->made_ms = now_ms ();
    watch->number = cluster->number;
    resume_all (watch);
    pthread_mutex_unlock (&watch->lock);
}

static void take (void *context, const char *address, const json_t *answer)
{
    cluster_take (context, address, answer, now_ms ());
}

/* Return false if the question cannot be asked. */
static bool ask (const struct watch *watch, pxi_status_watch **links, struct cluster *cluster)
{
    const pxi_status_question question = {.addresses = &watch->address,
                                          .n_addresses = 1,
                                          .reach = true,
                                          .key = watch->key,
                                          .transport = watch->transport,
                                          .about = PXI_STATUS_ACTIVITY,
                                          .answer = take,
                                          .context = cluster};
    uint64_t heard_ms = cluster->n_hosts ? cluster->hosts[0]->heard_ms : cluster->began_ms;
    if (*links && now_ms () - heard_ms > SILENCE_MS) {
        pxi_status_watch_free (links);
        cluster->began_ms = now_ms ();
    }
    if (*links)
        pxi_status_watch_ask (*links);
    else if (pxi_status_watch_new (&question, links, cluster->problem) != PX_OK)
        return false;
    cluster->problem[0] = '\0';
    pxi_status_watch_wait (*links, pxi_clock_ns () + ANSWERS_MS * PXI_MS);
    return true;
}

/* Return when the next round begins. */
static uint64_t go_round (struct watch *watch, pxi_status_watch **links, struct cluster *cluster)
{
    uint64_t begin_ms = now_ms (), begin_ns = worked_ns ();
    cluster->number++;
    ask (watch, links, cluster);
    cluster_forget (cluster, now_ms ());
    publish (watch, cluster);
    uint64_t period_ms = (worked_ns () - begin_ns) * SHARE / PXI_MS;
    cluster->period_ms =
        period_ms > PERIOD_MS ? (3 * cluster->period_ms + period_ms) / 4 : PERIOD_MS;
    return begin_ms + cluster->period_ms;
}

/* With the lock, which is free during each round. */
static void serve (struct watch *watch)
{
    struct cluster cluster;
    pxi_status_watch *links = NULL;
    bool is_fine = cluster_init (&cluster);
    cluster.number = watch->number;
    cluster.began_ms = now_ms ();
    while (is_fine && !watch->ends && now_ms () - watch->wanted_ms < IDLE_MS) {
        pthread_mutex_unlock (&watch->lock);
        uint64_t next_ms = go_round (watch, &links, &cluster);
        pthread_mutex_lock (&watch->lock);
        while (!watch->ends && pxi_wait (&watch->lock, &watch->changed, next_ms * PXI_MS))
            continue; /* somebody looks */
    }
    pthread_mutex_unlock (&watch->lock);
    pxi_status_watch_free (&links);
    cluster_fini (&cluster);
    pthread_mutex_lock (&watch->lock);
}

static void *run (void *argument)
{
    struct watch *watch = argument;
    pthread_mutex_lock (&watch->lock);
    while (!watch->ends) {
        if (now_ms () - watch->wanted_ms < IDLE_MS)
            serve (watch);
        else
            pthread_cond_wait (&watch->changed, &watch->lock);
    }
    pthread_mutex_unlock (&watch->lock);
    return NULL;
}

struct watch *watch_new (const char *address, const char *key, const char *transport, int wake)
{
    struct watch *made = calloc (1, sizeof *made);
    if (!made)
        return NULL;
    made->address = address;
    made->key = key;
    made->transport = transport;
    made->wake = wake;
    pxi_wait_init (&made->lock, &made->changed);
    return made;
}

static enum MHD_Result answer (struct watch *watch, struct MHD_Connection *connection,
                               uint64_t after, bool has_token)
{
    uint64_t at_ms = now_ms ();
    struct MHD_Response *last = has_token ? watch->whole : watch->redacted;
    bool is_fresh = last && at_ms - watch->made_ms < IDLE_MS / 2;
    watch->wanted_ms = at_ms;
    pthread_cond_signal (&watch->changed);
    if ((is_fresh && watch->number != after) || watch->ends)
        return last ? MHD_queue_response (connection, MHD_HTTP_OK, last) : MHD_NO;
    if (!watch->runs)
        watch->runs = pthread_create (&watch->thread, NULL, run, watch) == 0;
    if (!watch->runs || watch->n_waiting == WATCH_CONNECTIONS_MAX)
        return MHD_NO;
    MHD_suspend_connection (connection);
    watch->waiting[watch->n_waiting++] = connection;
    return MHD_YES;
}

enum MHD_Result watch_answer (struct watch *watch, struct MHD_Connection *connection,
                              uint64_t after, bool has_token)
{
    pthread_mutex_lock (&watch->lock);
    enum MHD_Result result = answer (watch, connection, after, has_token);
    pthread_mutex_unlock (&watch->lock);
    return result;
}

void watch_free (struct watch **watch_p)
{
    struct watch *watch = *watch_p;
    if (!watch)
        return;
    pthread_mutex_lock (&watch->lock);
    watch->ends = true;
    pthread_cond_signal (&watch->changed);
    resume_all (watch);
    pthread_mutex_unlock (&watch->lock);
    if (watch->runs)
        pthread_join (watch->thread, NULL);
    drop_responses (watch->whole, watch->redacted);
    pthread_cond_destroy (&watch->changed);
    pthread_mutex_destroy (&watch->lock);
    free (watch);
    *watch_p = NULL;
}
