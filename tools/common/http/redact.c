/* Redaction of the state of the cluster, for readers without the token.
 *
 * Numbers and truth values are public. A text is public only if this file lists its member, so a new member stays
 * private until somebody has checked that it cannot quote an argument, an input, a message of a task or any output.
 * The keys of objects are fixed words. */
#include <string.h>

#include "base/names.h"
#include "common/http/cluster.h"

#define HIDDEN "details need the token"

/* The public texts of each kind of object. An object is known by the key under which it, or its array, is stored. */
static const struct {
    const char *object;
    const char *const *texts;
} PUBLIC[] = {
#define TEXTS(...) ((const char *const[]){__VA_ARGS__, NULL})
    {"", TEXTS ("kinds", "problem")},
    {"hosts", TEXTS ("address", "full_disk", "host", "machine", "name", "peer", "slow", "state",
                     "user", "version", "why")},
    {"gone", TEXTS ("address", "name")},
    {"unreached", TEXTS ("address", "name", "why")},
    {"users", TEXTS ("user")},
    {"jobs", TEXTS ("from", "host", "id", "name", "state", "submitter", "user", "why")},
    {"finished", TEXTS ("id", "name", "state", "submitter", "user")},
    {"points", TEXTS ("point")},
    {"description", TEXTS ("busy", "name", "part_of", "why")},
    {"heaviest", TEXTS ("peer")},
    {"latest", TEXTS ("peer")},
    {"longest", TEXTS ("peer")},
    {"errors", TEXTS ("peer", "summary")},
    {"loops", TEXTS ("point")},
    {"failures", TEXTS ("job", "job_name", "peer", "summary")},
#undef TEXTS
};

static bool is_public (const char *object, const char *key)
{
    for (size_t i = 0; i < sizeof PUBLIC / sizeof *PUBLIC; i++) {
        if (strcmp (PUBLIC[i].object, object) == 0)
            return pxi_names_find (PUBLIC[i].texts, key) >= 0;
    }
    return false;
}

/* Return a new reference to the public form of the member `key` of an `object`. */
static json_t *redact (json_t *value, const char *object, const char *key)
{
    if (json_is_string (value) && json_string_length (value) && !is_public (object, key))
        return json_string (HIDDEN);
    if (!json_is_array (value) && !json_is_object (value))
        return json_incref (value);
    json_t *copy = json_is_array (value) ? json_array () : json_object ();
    for (size_t i = 0; i < json_array_size (value); i++)
        json_array_append_new (copy, redact (json_array_get (value, i), object, key));
    for (void *at = json_object_iter (value); at; at = json_object_iter_next (value, at)) {
        const char *inner = json_object_iter_key (at);
        json_object_set_new (copy, inner, redact (json_object_iter_value (at), key, inner));
    }
    return copy;
}

json_t *redact_state (json_t *state)
{
    json_t *redacted = redact (state, "", ""), *failure;
    for (size_t i = 0; (failure = json_array_get (json_object_get (redacted, "failures"), i)); i++)
        json_object_set (failure, "message", json_object_get (failure, "summary"));
    json_object_set_new (redacted, "redacted", json_true ());
    return redacted;
}
