/* Wake-ups and cancellations race with the beginning of waits. No wait has a timeout, so a lost wake-up hangs. */
#include <pthread.h>
#include <stdio.h>

#include <peerexec/peerexec.h>

enum { PLAYERS = 4, ROUNDS = 300, TURNS_MAX = 20 };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* protects what follows */
static px_task *referee, *players[PLAYERS];
static int is_over;
static unsigned turn, last_turn;

/* The players pass a token around. The one with the last turn returns, and the others wait to be cancelled. */
static px_err play (px_task *task, const void *input, size_t input_size)
{
    const unsigned own = *(const unsigned *)input;
    px_err err = PX_OK;
    pthread_mutex_lock (&lock);
    players[own] = task;
    while (err == PX_OK && (turn % PLAYERS != own || turn < last_turn)) {
        if (turn % PLAYERS == own)
            px_task_wake (players[++turn % PLAYERS]);
        const unsigned polls = (turn + last_turn) % 3;
        pthread_mutex_unlock (&lock);
        err = polls ? px_task_poll (task, NULL, 0, PX_FOREVER) : px_task_park (task, PX_FOREVER);
        pthread_mutex_lock (&lock);
    }
    players[own] = NULL;
    if (err == PX_OK)
        px_task_wake (referee);
    is_over |= err == PX_OK;
    pthread_mutex_unlock (&lock);
    return err;
}
PX_TASK (play)

/* The return cancels the remaining players. */
static px_err match (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    referee = task;
    PX_TRY (px_branch_open (task, "wait.play", NULL, &branch));
    for (unsigned i = 0; i < PLAYERS; i++)
        PX_TRY (px_branch_add (branch, play, &i, sizeof i));
    for (;;) {
        pthread_mutex_lock (&lock);
        const int ends = is_over;
        pthread_mutex_unlock (&lock);
        if (ends)
            return PX_OK;
        PX_TRY (px_task_park (task, PX_FOREVER));
    }
}
PX_TASK (match)
PX_MODULE ("wait", "1")

int main (void)
{
    char why[PX_WHY_SIZE] = "";
    px_peer *peer = NULL;
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    options.module = &px_module_v1;
    options.slots = PLAYERS + 1;
    px_err err = px_peer_open (&options, &peer, why);
    for (unsigned round = 0; round < ROUNDS && err == PX_OK; round++) {
        turn = is_over = 0;
        last_turn = round % TURNS_MAX;
        err = px_job_run (peer, "wait.match", NULL, 0, NULL, 0, NULL);
    }
    px_peer_close (&peer, 0);
    printf ("%s %s\n", px_err_name (err), why);
    return err != PX_OK;
}
