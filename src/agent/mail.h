/* Messages between peers: received ones become events of the core, its messages get their payloads. */
#ifndef PXI_AGENT_MAIL_H
#define PXI_AGENT_MAIL_H

#include "agent/alarm.h"
#include "agent/types.h"
#include "base/list.h"
#include "base/map.h"
#include "core/action.h"
#include "net/transport.h"

enum { PXI_SEEN_MAX = 4 * PXI_VIEW_MAX /* peers whose link and name are remembered */ };

/* A peer that has sent something. */
typedef struct pxi_seen {
    uint64_t id;
    uint64_t incarnation; /* of the process behind link */
    pxi_link link;        /* of its last message */
    pxi_link former; /* the one before: large messages may still use it after a change of keys */
    pxi_address address; /* that the last message to it went to */
    bool has_spoken;
    bool answers;   /* as the view said last: for the log */
    bool is_missed; /* the log says that it has gone */
    char name[PXI_NAME_SIZE];
    pxi_list in_mail;
} pxi_seen;

typedef struct pxi_mail {
    pxi_map seen; /* pxi_seen by id */
    pxi_list all_seen;
    uint64_t n_refused, refused_logged_ns; /* messages, and the time of the last line about them */
    bool unreached_logged;                 /* the log says that others cannot connect to us */
    char moved_to[64]; /* address of this peer since its host has another one; "" = it has not */
    pxi_agent_alarm rest, follow;
} pxi_mail;

/* Check a decoded message and its payloads, and tell the core. It may take the references of the payloads. */
void pxi_mail_deliver (pxi_agent *agent, pxi_link link, pxi_message *message, pxi_bytes **payloads);
void pxi_mail_fini (pxi_agent *agent);

/* Events of the transport, whose context is the agent. */
void pxi_mail_received (void *context, pxi_link link, pxi_bytes **frames, uint32_t n_frames);
void pxi_mail_arriving (void *context, pxi_link link);
void pxi_mail_unreachable (void *context, const pxi_address *address, pxi_link link);
void pxi_mail_notice (void *context, int level, const char *text);
void pxi_mail_absent (void *context, const pxi_address *address, const char *text);
void pxi_mail_reached (void *context, const pxi_address *address);
void pxi_mail_unreached (void *context, const pxi_address *address, bool refused);

/* Return the address at which others reach this peer now. */
const char *pxi_mail_address (const pxi_agent *agent);
/* No peer is heard: look whether the host has another address. */
void pxi_mail_cut_off (pxi_agent *agent, const pxi_action *action);
/* Close links that nobody uses, now and at regular times. */
void pxi_mail_rest (pxi_agent *agent, void *unused);
/* Log once that another peer cannot connect to our address. */
void pxi_mail_log_unreached (pxi_agent *agent, const pxi_action *action);
void pxi_mail_send (pxi_agent *agent, const pxi_action *action);
/* Send a PROGRAM or DATA with this part, whose reference is taken. NULL = the part cannot be had here. */
void pxi_mail_send_part (pxi_agent *agent, const pxi_action *action, pxi_bytes *part);
/* Return NULL for a peer that has never sent anything. */
pxi_seen *pxi_mail_seen (pxi_agent *agent, uint64_t id);
/* Return the name of a peer, this one included; "?" = not known. */
const char *pxi_mail_name (pxi_agent *agent, uint64_t id);
/* Return whether the process at the other end may run any program here. Only then may it exchange programs and files
 * with this peer, and read the details of errors. Without a key, only processes of this user on this host may. */
bool pxi_link_is_trusted (const pxi_agent *agent, pxi_link link);
void pxi_mail_view_changed (pxi_agent *agent, const pxi_action *action);
/* Find the address at which others reach this peer (kind 0: nowhere), and write it to agent->endpoint. `toward` as for
 * pxi_own_choose (). */
px_err pxi_mail_own_address (pxi_agent *agent, const pxi_address *toward, uint32_t n_toward,
                             pxi_address *address, char *why);
/* Have the core's decisions logged, if the log wants them. */
void pxi_mail_trace (pxi_agent *agent);

#endif
