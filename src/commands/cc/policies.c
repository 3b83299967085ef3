#include "commands/cc/policies.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "commands/cc/call.h"
#include "commands/host/variables.h"

/* A thread of the coordinator may still be answering a question of a call that was taken back. */
#define LINGER_NS UINT64_C (600000000000)
enum { KEPT_MAX = 64 /* a recursive make may visit thousands of directories */ };

static void free_first (policy **list)
{
    policy *freed = *list;
    *list = freed->next;
    exports_free (&freed->job);
    free (freed->key.bytes);
    free (freed);
}

/* Take the policy with this key out of the list, and free old ones on the way. */
static policy *take (policy **list, const text *key)
{
    for (size_t n = 0; *list; n++) {
        policy *at = *list;
        if (at->key.size == key->size && !memcmp (at->key.bytes, key->bytes, key->size) &&
            exports_are_current (at->job)) {
            *list = at->next;
            return at;
        }
        if (n >= KEPT_MAX && !at->n_calls && at->idle_ns + LINGER_NS < pxi_clock_ns ())
            free_first (list);
        else
            list = &at->next;
    }
    return NULL;
}

policy *policies_acquire (policy **known, const exports_plan *plan, bool is_compiler)
{
    text key = {0};
    text_push (&key, plan->directory);
    for (const char *const *word = plan->words; *word; word++)
        text_push (&key, *word);
    text_push (&key, is_compiler ? "=compiler" : "=");
    for (char *const *variable = plan->environment; *variable; variable++) {
        if (!variable_is (*variable, CALL_INSIDE))
            text_push (&key, *variable);
    }
    policy *found = key.failed ? NULL : take (known, &key);
    if (!found && !key.failed && (found = calloc (1, sizeof *found))) {
        found->job = is_compiler ? exports_new_for_compiler (plan) : exports_new (plan);
        found->key = key;
    } else {
        free (key.bytes);
    }
    if (!found)
        return NULL;
    found->next = *known;
    *known = found;
    found->n_calls++;
    if (found->job)
        return found;
    free_first (known);
    return NULL;
}

void policies_release (policy **of)
{
    if (*of && !--(*of)->n_calls)
        (*of)->idle_ns = pxi_clock_ns ();
    *of = NULL;
}

void policies_free (policy **known)
{
    while (*known)
        free_first (known);
}
