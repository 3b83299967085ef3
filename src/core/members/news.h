/* News: how all peers hear that one has come, has died, or is alive after all. */
#ifndef PXI_CORE_MEMBERS_NEWS_H
#define PXI_CORE_MEMBERS_NEWS_H

#include "core/state.h"

typedef struct pxi_news {
    pxi_list untold;    /* peers whose change has not been passed on: pxi_peer.watch.in_news */
    bool is_own_untold; /* this peer objects to its death, or has changed */
    uint64_t teller;    /* peer that all of that came from; 0 = several, or none */
    uint64_t changed_ns, joined_ns;
    uint64_t checksum; /* of all other peers that count as alive */
    /* Comparisons of the checksum in a row that have failed, and that have not. */
    uint32_t n_differed, n_agreed;
    uint32_t n_pulls;  /* questions for a whole view since the checksums last agreed for long */
    uint64_t pull_ns;  /* time from which the next one may be asked */
    uint64_t moved_ns; /* time when this peer last got another address; 0 = never */
    pxi_timer timer, grace;
} pxi_news;

void pxi_news_init (pxi_core *core);
void pxi_news_moved (pxi_core *core);
/* Return the checksum of the view with this peer; 0 = the view is a sample, which equals no other. */
uint64_t pxi_news_checksum (const pxi_core *core);
/* Bring the checksum up to date after the peer's record or state has changed, or before the peer is freed. */
void pxi_news_count (pxi_core *core, pxi_peer *peer);
/* Pass the state of the peer on. `teller`: the peer that it came from; 0 = none. */
void pxi_news_tell (pxi_core *core, pxi_peer *peer, uint64_t teller);
/* Tell all that the peer is dead, or (peer->leaving) that it leaves. */
void pxi_news_accuse (pxi_core *core, pxi_peer *peer);
/* Tell all that the peer is alive, and has this record now. */
void pxi_news_vouch (pxi_core *core, pxi_peer *peer);
/* Take the word of `teller` that the peer is dead. */
void pxi_news_death (pxi_core *core, pxi_peer *peer, const pxi_peer_record *record,
                     uint64_t teller);
/* Tell all that this peer's record has changed. */
void pxi_news_changed (pxi_core *core);
/* Take what another peer believes of this one. */
void pxi_news_of_self (pxi_core *core, const pxi_peer_record *record);
/* Compare the views after the records of a message have been taken, and answer a question for the whole view. */
void pxi_news_compare (pxi_core *core, pxi_peer *from, const pxi_message *message);

#endif
