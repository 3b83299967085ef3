/* Forecasts: when the attempts at a peer will arrive, end and be back, and what is learned about its link. */
#ifndef PXI_CORE_FORECAST_H
#define PXI_CORE_FORECAST_H

#include "core/cost.h"
#include "core/state.h"

/* A forecast for one peer, as far as it has been made. */
typedef struct pxi_walk {
    uint64_t step; /* of the core in which it holds */
    uint32_t n;    /* attempts in it */
    const pxi_attempt_state *last;
    const pxi_attempt_state *next_free; /* the attempt whose slot is free next */
    pxi_cost_queue queue;
} pxi_walk;

/* Return what a further attempt at the peer would wait for, and set ends_ns and back_ns of all attempts there.
 * Attempts that were sent without an estimate count with `usual_ns` (here) and a result of `usual_bytes`. */
pxi_cost_queue pxi_forecast (const pxi_core *core, const pxi_peer *peer, uint64_t usual_ns,
                             uint64_t usual_bytes);
/* Drop the forecast: an attempt at the peer has ended. */
void pxi_forecast_forget (const pxi_peer *peer);
/* Note an attempt that is about to be sent. `queue`: the forecast without it. */
void pxi_forecast_sent (const pxi_core *core, pxi_attempt_state *attempt, pxi_cost_queue queue);
/* Note that the worker has just reported the arrival of the attempt. */
void pxi_forecast_confirm (const pxi_core *core, pxi_attempt_state *attempt);
/* Learn from a worker's word that it has a message, which was sent at `sent_ns` with so many bytes of inputs. */
void pxi_forecast_received (const pxi_core *core, pxi_peer *peer, uint64_t sent_ns, uint64_t bytes);
/* Learn from a result that has come. Its attempt is still at its peer. */
void pxi_forecast_returned (const pxi_core *core, const pxi_attempt_state *attempt, uint64_t run_ns,
                            uint64_t result_bytes);
/* Learn from a large message that is arriving. */
void pxi_forecast_arriving (const pxi_core *core, pxi_peer *peer, const pxi_event *event);
/* Return whether the input of the attempt is known to be on its way still. */
bool pxi_forecast_travels (const pxi_core *core, const pxi_attempt_state *attempt);

#endif
