/* Reading the JSON of others: a wrong type counts as a missing member. */
#ifndef PXI_AGENT_JSON_H
#define PXI_AGENT_JSON_H

#include <jansson.h>
#include <stdint.h>

static inline const char *text_of (const json_t *object, const char *name)
{
    const char *text = json_string_value (json_object_get (object, name));
    return text ? text : "";
}

static inline uint64_t number_of (const json_t *object, const char *name)
{
    json_int_t value = json_integer_value (json_object_get (object, name));
    return value > 0 ? (uint64_t)value : 0;
}

#endif
