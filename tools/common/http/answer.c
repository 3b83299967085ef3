/* A request comes in several calls: the first has the headers, further ones the body, the last one wants the answer. A
 * connection that waits for other peers is suspended, and then there is one more call. */
#include "common/http/answer.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <jansson.h>

#include "agent/failover/listing.h"
#include "core/limits.h"
#include "common/http/cluster.h"
#include "wire/id.h"

#define JOBS_URL "/api/v1/jobs/"
#define ASK_NS (800 * PXI_MS) /* of peers, for a job to be cancelled */
#define METRICS_TYPE "text/plain; version=0.0.4; charset=utf-8"

enum { CANCEL_ID_SIZE = 40, CANCEL_TOLD_SIZE = PX_WHY_SIZE + 200 };
enum place { PLACE_NONE, PLACE_FILE, PLACE_METRICS, PLACE_CLUSTER, PLACE_CANCEL, PLACE_ERRORS };

struct cancel {
    const char *address, *key, *transport; /* of the own peer; key NULL = none */
    char id[CANCEL_ID_SIZE];
    unsigned status;             /* of HTTP */
    char told[CANCEL_TOLD_SIZE]; /* a sentence: what has happened, or what to do */
};

struct request {
    pxi_list in_answerer;
    struct MHD_Connection *connection;
    int wake;
    pthread_t thread;
    bool has_thread, is_done; /* is_done: written before the connection is resumed */
    struct cancel cancel;
    bool wants_inputs; /* of running tasks, in place of the output of failed ones */
    char *errors; /* the response of PLACE_ERRORS; NULL = `cancel` has the status and the reason */
};

/* Takes the response. NULL = out of memory. */
static enum MHD_Result respond (struct MHD_Connection *connection, unsigned status,
                                const char *type, struct MHD_Response *response)
{
    if (!response)
        return MHD_NO;
    headers_add (response, type);
    if (status == MHD_HTTP_UNAUTHORIZED)
        MHD_add_response_header (response, MHD_HTTP_HEADER_WWW_AUTHENTICATE,
                                 "Bearer realm=\"peerexec\"");
    if (status == MHD_HTTP_METHOD_NOT_ALLOWED)
        MHD_add_response_header (response, MHD_HTTP_HEADER_ALLOW, "GET, HEAD, POST");
    enum MHD_Result result = MHD_queue_response (connection, status, response);
    MHD_destroy_response (response);
    return result;
}

static enum MHD_Result send_bytes (struct MHD_Connection *connection, unsigned status,
                                   const char *type, char *text, size_t size)
{
    struct MHD_Response *response =
        text ? MHD_create_response_from_buffer (size, text, MHD_RESPMEM_MUST_FREE) : NULL;
    if (!response)
        free (text);
    return respond (connection, status, type, response);
}

/* Say what has happened, or what to do: {"error": text} or {"done": text}. */
static enum MHD_Result say (struct MHD_Connection *connection, unsigned status, const char *text)
{
    json_t *object = json_pack ("{s:s}", status < 300 ? "done" : "error", text);
    char *bytes = json_dumps (object, JSON_COMPACT);
    json_decref (object);
    return send_bytes (connection, status, "application/json", bytes, bytes ? strlen (bytes) : 0);
}

static const page_file *find_file (const char *url)
{
    for (size_t i = 0; i < n_page_files; i++) {
        if (strcmp (page_files[i].url, url) == 0)
            return &page_files[i];
    }
    return NULL;
}

static enum MHD_Result send_file (struct MHD_Connection *connection, const page_file *file)
{
    struct MHD_Response *response =
        MHD_create_response_from_buffer (file->size, (void *)file->bytes, MHD_RESPMEM_PERSISTENT);
    return respond (connection, MHD_HTTP_OK, file->type, response);
}

/* ---- cancelling ------------------------------------------------------------------------------- */

/* First all peers in reach say which jobs they have, and then each is asked to cancel the job. Peers that run no root
 * pass the question on to the submitter's peer, which may be reached by nobody else: see agent/failover/cancel.c. */

struct search {
    char **addresses;
    uint32_t n;
    pxi_listing listing;
};

static void take_jobs (void *context, const char *address, const json_t *answer)
{
    struct search *search = context;
    char *copy = search->n < PXI_STATUS_PEERS_MAX ? strdup (address) : NULL;
    if (copy)
        search->addresses[search->n++] = copy;
    pxi_listing_take (&search->listing, address, answer);
}

static const px_job_info *find_job (const struct search *search, const char *id)
{
    for (uint32_t i = 0; i < search->listing.n; i++) {
        const px_job_info *job = pxi_listing_at (&search->listing, i);
        if (strcmp (job->id, id) == 0)
            return job;
    }
    return NULL;
}

static void note (struct cancel *cancel, unsigned status, const char *text)
{
    cancel->status = status;
    snprintf (cancel->told, sizeof cancel->told, "%s", text);
}

/* The best answer counts: many peers have nothing of the job. */
static void hear (void *context, const char *address, const json_t *answer)
{
    struct cancel *cancel = context;
    const char *end = text_of (answer, "cancel");
    if (strcmp (end, "cancelled") == 0)
        note (cancel, 200, "cancelled");
    else if (strcmp (end, "refused") == 0 && cancel->status != 200)
        note (cancel, 409, text_of (answer, "why"));
    else if (strcmp (end, "told") == 0 && cancel->status == 404)
        note (cancel, 202, "the peer that submitted the job has been asked to cancel the job");
}

static void ask_all (struct cancel *cancel, const struct search *search)
{
    char about[sizeof PXI_STATUS_CANCEL + CANCEL_ID_SIZE];
    const pxi_status_question question = {.addresses = (const char *const *)search->addresses,
                                          .n_addresses = search->n,
                                          .key = cancel->key,
                                          .transport = cancel->transport,
                                          .about = about,
                                          .timeout_ns = ASK_NS,
                                          .answer = hear,
                                          .context = cancel};
    snprintf (about, sizeof about, PXI_STATUS_CANCEL " %s", cancel->id);
    note (cancel, 404,
          "cannot send the request to the job's peer: cancel the job on the host where it was "
          "started");
    pxi_status_collect (&question, NULL, NULL, NULL);
}

/* Ask all peers in reach to cancel the job. Blocks for up to two seconds. */
static void cancel_everywhere (struct cancel *cancel)
{
    struct search search = {.addresses = calloc (PXI_STATUS_PEERS_MAX, sizeof *search.addresses)};
    const pxi_status_question question = {.addresses = &cancel->address,
                                          .n_addresses = 1,
                                          .reach = true,
                                          .key = cancel->key,
                                          .transport = cancel->transport,
                                          .about = PXI_STATUS_JOBS,
                                          .timeout_ns = ASK_NS,
                                          .answer = take_jobs,
                                          .context = &search};
    char why[PX_WHY_SIZE] = "out of memory";
    px_err err = search.addresses ? pxi_status_collect (&question, NULL, NULL, why) : PX_ENOMEM;
    pxi_listing_join (&search.listing);
    const px_job_info *job = find_job (&search, cancel->id);
    if (err != PX_OK)
        note (cancel, 503, why);
    else if (!job)
        note (cancel, 404,
              "no peer knows this job: it may have ended; /api/v1/cluster lists the jobs");
    else if (job->state != PX_JOB_RUNNING && job->state != PX_JOB_WAITING)
        note (cancel, 409, "the job has ended already");
    else
        ask_all (cancel, &search);
    for (uint32_t i = 0; i < search.n; i++)
        free (search.addresses[i]);
    free (search.addresses);
    pxi_listing_fini (&search.listing);
}

static void *run_cancel (void *argument)
{
    struct request *request = argument;
    cancel_everywhere (&request->cancel);
    request->is_done = true;
    watch_resume (request->connection, request->wake);
    return NULL;
}

/* ---- requests about one job, which wait for the peers in a thread ----------------------------- */

static void *run_errors (void *argument)
{
    struct request *request = argument;
    struct cancel *job = &request->cancel;
    char about[sizeof PXI_STATUS_ERRORS + CANCEL_ID_SIZE], why[PX_WHY_SIZE];
    json_t *by_id = json_object ();
    const pxi_status_question question = {.addresses = &job->address,
                                          .n_addresses = 1,
                                          .reach = true,
                                          .key = job->key,
                                          .transport = job->transport,
                                          .about = request->wants_inputs ? PXI_STATUS_JOBS : about,
                                          .timeout_ns = ASK_NS,
                                          .answer =
                                              request->wants_inputs ? running_take : errors_take,
                                          .context = by_id};
    snprintf (about, sizeof about, PXI_STATUS_ERRORS " %s", job->id);
    if (pxi_status_collect (&question, NULL, NULL, why) == PX_OK)
        note (job, 404,
              request->wants_inputs
                  ? "none of the peers that responded runs this job"
                  : "none of the peers that responded has recorded an error for this job");
    else
        note (job, 503, why);
    request->errors = json_dumps (json_object_get (by_id, job->id), JSON_COMPACT);
    json_decref (by_id);
    request->is_done = true;
    watch_resume (request->connection, request->wake);
    return NULL;
}

/* Read the id of "/api/v1/jobs/ID/ACTION". */
static bool read_id (const char *url, const char *action, char id[CANCEL_ID_SIZE])
{
    const char *begin = url + sizeof JOBS_URL - 1;
    pxi_job_id job;
    uint64_t secret;
    size_t length = strcspn (begin, "/");
    if (length >= CANCEL_ID_SIZE || strcmp (begin + length, action) != 0)
        return false;
    snprintf (id, CANCEL_ID_SIZE, "%.*s", (int)length, begin);
    if (pxi_id_read (id, &job, &secret, NULL) != PX_OK)
        return false;
    pxi_id_print (job, 0, id);
    return true;
}

static enum MHD_Result ask_about_job (struct answerer *answerer, struct request *request,
                                      const char *url, bool cancels)
{
    if (request->errors)
        return send_bytes (request->connection, MHD_HTTP_OK, "application/json",
                           strdup (request->errors), strlen (request->errors));
    if (request->is_done)
        return say (request->connection, request->cancel.status, request->cancel.told);
    request->wants_inputs = read_id (url, "/running", request->cancel.id);
    if (!request->wants_inputs &&
        !read_id (url, cancels ? "/cancel" : "/errors", request->cancel.id))
        return say (
            request->connection, MHD_HTTP_BAD_REQUEST,
            "expected POST " JOBS_URL "ID/cancel or GET " JOBS_URL
            "ID/errors or /running, where ID is one that /api/v1/cluster or peer-jobs lists");
    request->cancel.address = px_peer_address (answerer->peer);
    request->cancel.key = answerer->key;
    request->cancel.transport = answerer->transport;
    if (answerer->n_cancels == CANCELS_MAX)
        return say (request->connection, MHD_HTTP_SERVICE_UNAVAILABLE,
                    "too many requests about jobs are in progress: try again in a second");
    MHD_suspend_connection (request->connection);
    request->has_thread =
        pthread_create (&request->thread, NULL, cancels ? run_cancel : run_errors, request) == 0;
    if (!request->has_thread) {
        note (&request->cancel, MHD_HTTP_SERVICE_UNAVAILABLE,
              "cannot start a thread: try again later");
        request->is_done = true;
        watch_resume (request->connection, request->wake);
        return MHD_YES;
    }
    pxi_list_add_last (&answerer->cancels, &request->in_answerer);
    answerer->n_cancels++;
    return MHD_YES;
}

/* ---- requests --------------------------------------------------------------------------------- */

static enum place find_place (const char *url)
{
    return find_file (url)                                     ? PLACE_FILE
           : strcmp (url, "/metrics") == 0                     ? PLACE_METRICS
           : strcmp (url, "/api/v1/cluster") == 0              ? PLACE_CLUSTER
           : strncmp (url, JOBS_URL, sizeof JOBS_URL - 1) != 0 ? PLACE_NONE
           : strcmp (strrchr (url, '/'), "/errors") == 0       ? PLACE_ERRORS
           : strcmp (strrchr (url, '/'), "/running") == 0      ? PLACE_ERRORS
                                                               : PLACE_CANCEL;
}

static const char *header (struct MHD_Connection *connection, const char *name)
{
    return MHD_lookup_connection_value (connection, MHD_HEADER_KIND, name);
}

/* Return 0 if the request may go on. */
static unsigned check (const struct answerer *answerer, struct MHD_Connection *connection,
                       enum place place, const char *method, const char **why)
{
    bool reads = !strcmp (method, MHD_HTTP_METHOD_GET) || !strcmp (method, MHD_HTTP_METHOD_HEAD);
    const char *length = header (connection, MHD_HTTP_HEADER_CONTENT_LENGTH);
    const guard_request request = {.host = header (connection, MHD_HTTP_HEADER_HOST),
                                   .origin = header (connection, "Origin"),
                                   .site = header (connection, "Sec-Fetch-Site"),
                                   .mode = header (connection, "Sec-Fetch-Mode"),
                                   .authorization =
                                       header (connection, MHD_HTTP_HEADER_AUTHORIZATION),
                                   .is_page = place == PLACE_FILE && reads,
                                   .needs_token = !reads || place == PLACE_ERRORS};
    unsigned status = guard_check (&answerer->guard, &request, why);
    if (status)
        return status;
    *why = "not found: the dashboard is at /, and the API at /metrics and /api/v1/cluster";
    if (place == PLACE_NONE)
        return MHD_HTTP_NOT_FOUND;
    *why = place == PLACE_CANCEL ? "this URL needs POST" : "this URL is read-only: use GET";
    if (place == PLACE_CANCEL ? strcmp (method, MHD_HTTP_METHOD_POST) != 0 : !reads)
        return MHD_HTTP_METHOD_NOT_ALLOWED;
    *why = "a request must not have a body";
    bool is_large = header (connection, MHD_HTTP_HEADER_TRANSFER_ENCODING) ||
                    (length && strtoull (length, NULL, 10) > BODY_MAX);
    return is_large ? MHD_HTTP_CONTENT_TOO_LARGE : 0;
}

static enum MHD_Result begin (const struct answerer *answerer, struct MHD_Connection *connection,
                              enum place place, const char *method, void **state)
{
    const char *why;
    unsigned status = check (answerer, connection, place, method, &why);
    if (status)
        return say (connection, status, why);
    struct request *request = calloc (1, sizeof *request);
    if (!request)
        return MHD_NO;
    pxi_list_init (&request->in_answerer);
    request->connection = connection;
    request->wake = answerer->wake;
    *state = request;
    return MHD_YES;
}

enum MHD_Result answer_take (void *context, struct MHD_Connection *connection, const char *url,
                             const char *method, const char *version, const char *data,
                             size_t *size, void **state)
{
    struct answerer *answerer = context;
    struct request *request = *state;
    enum place place = find_place (url);
    if (!request)
        return begin (answerer, connection, place, method, state);
    if (*size) { /* of a body that is not needed */
        *size = 0;
        return MHD_YES;
    }
    size_t text_size = 0;
    char *text;
    const char *after = MHD_lookup_connection_value (connection, MHD_GET_ARGUMENT_KIND, "after");
    switch (place) {
    case PLACE_FILE:
        return send_file (connection, find_file (url));
    case PLACE_METRICS:
        text = metrics_write (answerer->peer, &text_size);
        return send_bytes (connection, MHD_HTTP_OK, METRICS_TYPE, text, text_size);
    case PLACE_CLUSTER:
        return watch_answer (
            answerer->watch, connection, after ? strtoull (after, NULL, 10) : 0,
            guard_has_token (&answerer->guard, header (connection, MHD_HTTP_HEADER_AUTHORIZATION)));
    case PLACE_CANCEL:
    case PLACE_ERRORS:
        return ask_about_job (answerer, request, url, place == PLACE_CANCEL);
    default:
        return MHD_NO;
    }
}

void answer_ends (void *context, struct MHD_Connection *connection, void **state,
                  enum MHD_RequestTerminationCode how)
{
    struct answerer *answerer = context;
    struct request *request = *state;
    if (!request)
        return;
    if (request->has_thread) {
        pthread_join (request->thread, NULL);
        pxi_list_remove (&request->in_answerer);
        answerer->n_cancels--;
    }
    free (request->errors);
    free (request);
    *state = NULL;
}

void answer_finish (struct answerer *answerer)
{
    PXI_LIST_EACH_OF_SAFE (struct request, at, in_answerer, &answerer->cancels) {
        pthread_join (at->thread, NULL);
        pxi_list_remove (&at->in_answerer);
        at->has_thread = false;
    }
}
