/* Messages between the peer of a task that asks (asks.c) and the peer that submitted its job (questions.c). After a
 * failover, check questions go to the heir instead.
 *
 *     ASK      --->                 the question
 *              <---   ANSWER        the answer, or an error
 *     CHECK    --->                 twice a second, while no answer has come
 *              <---   HAVE          the application has the question, or its answer is being sent
 *              <---   LACK          neither: send the question
 *     FORGET   --->                 the task no longer waits
 *
 * Any message may be lost. Nothing is acknowledged, and no answer is kept once it has left: if it is lost, the question
 * is asked again. Small messages overtake large ones, so a LACK proves a loss only if both sides have sent their CHECK
 * and LACK after the last byte of the question and the answer. pxi_dialog_is_sending () tells that. */
#ifndef PXI_AGENT_TRANSFER_DIALOG_H
#define PXI_AGENT_TRANSFER_DIALOG_H

#include <pthread.h>

#include "agent/alarm.h"
#include "base/clock.h"
#include "base/list.h"
#include "net/transport.h"

#define PXI_DIALOG_CHECK_NS (500 * PXI_MS)
#define PXI_DIALOG_RETRY_NS (20 * PXI_MS)    /* after the transport has refused a message */
#define PXI_DIALOG_LOST_NS (15 * PXI_SECOND) /* silence after which the other peer is lost */
enum { PXI_DIALOG_FRAMES_MAX = 128 };        /* into which a question or an answer is cut */
#define PXI_DIALOG_ANSWER_MAX (PXI_DIALOG_FRAMES_MAX * PXI_PART_BYTES)

/* The values are on the wire. */
typedef enum pxi_dialog_kind {
    PXI_DIALOG_ASK = 1,
    PXI_DIALOG_CHECK = 2,
    PXI_DIALOG_FORGET = 3,
    PXI_DIALOG_ANSWER = 4,
    PXI_DIALOG_HAVE = 5,
    PXI_DIALOG_LACK = 6,
} pxi_dialog_kind;

typedef struct pxi_dialog_message {
    pxi_dialog_kind kind;
    uint64_t peer;       /* the other one; may be this one */
    pxi_link link;       /* 0 = none */
    pxi_address address; /* for sending; kind 0 = none */
    uint64_t number;     /* of the question, unique at the asking peer */
    pxi_job_id job;      /* in a message of the asking peer */
    uint64_t round;      /* CHECK, repeated by LACK: see asks.c. ASK: 1 = the question is shared */
    uint64_t size;       /* ASK, CHECK: of the question; ANSWER: of the answer */
    uint64_t frame_max;  /* bytes that the other peer takes in one frame; 0 = not known */
    px_err err;          /* ANSWER */
    /* ASK, and ANSWER with PX_OK; borrowed. NULL in a received one = out of memory, or not trusted */
    pxi_bytes *bytes;
    bool is_trusted; /* received from a peer with which files may be exchanged */
} pxi_dialog_message;

/* A message that was sent. All 0 = none. */
typedef struct pxi_dialog_sent {
    pxi_large large;
    uint64_t at_ns;
} pxi_dialog_sent;

typedef struct pxi_dialog_alarm {
    pxi_agent_alarm alarm;
    uint64_t at_ns;
} pxi_dialog_alarm;

typedef struct pxi_asks {
    pxi_list all;
    uint64_t n_asked;
    pxi_dialog_alarm due;
    struct { /* the submitting peer that was asked last */
        uint64_t id;
        pxi_address address;
        bool is_trusted; /* it has answered over a trusted link */
    } origin;
} pxi_asks;

typedef struct pxi_questions {
    pxi_list all;
    uint32_t n;
    uint64_t n_checks; /* that executors were given */
    pxi_dialog_alarm due;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    /* Under lock. */
    pxi_list queue; /* that the application has not taken */
    bool is_ended;
} pxi_questions;

/* dialog.c. A message to this peer itself is handled before the call returns. `sent` may be NULL. Errors as of
 * pxi_transport_send (). */
px_err pxi_dialog_send (pxi_agent *agent, const pxi_dialog_message *message, pxi_dialog_sent *sent);
/* Return whether a small message could still overtake this one. */
bool pxi_dialog_is_sending (const pxi_agent *agent, const pxi_dialog_sent *sent);
/* Do not send the rest of it. */
void pxi_dialog_drop (pxi_agent *agent, const pxi_dialog_sent *sent);
/* Have `ring` called at this time, or sooner. */
void pxi_dialog_wake (pxi_agent *agent, pxi_dialog_alarm *due, pxi_alarm_fn *ring, uint64_t at_ns);

/* Return the name of the answer to a shared question. It has the job in it, so no other job can get that answer. */
pxi_piece_name pxi_dialog_name (pxi_job_id job, const pxi_bytes *question);

/* asks.c: answer the shared questions of this name. With NULL, send them to the application instead. */
void pxi_asks_resume (pxi_agent *agent, pxi_piece_name name, pxi_bytes *answer);
/* ANSWER, HAVE and LACK. */
void pxi_asks_receive (pxi_agent *agent, const pxi_dialog_message *message);
void pxi_asks_fini (pxi_agent *agent);

/* questions.c: ASK, CHECK and FORGET. */
void pxi_questions_receive (pxi_agent *agent, const pxi_dialog_message *message);
void pxi_questions_init (pxi_questions *questions);
void pxi_questions_fini (pxi_agent *agent);
/* Return the silence after which a question or a delivery gives up on the peer. */
uint64_t pxi_dialog_lost_ns (const pxi_agent *agent, uint64_t peer);

#endif
