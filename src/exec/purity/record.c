/* Writes and reads the record of a submitter. */
#include "exec/purity/record.h"

#include <locale.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/number.h"
#include "base/print.h"
#include "base/secrets.h"

enum { N_TEXTS = PXI_RECORD_PLACES + 2, TEXT_SIZE_MAX = 512, DEPTH_MAX = 128 };

static_assert (sizeof (pxi_record_head) == 104 && sizeof (pxi_record_mark) == 6, "they are stored");
static_assert (sizeof (pxi_record_head) + N_TEXTS * TEXT_SIZE_MAX < PXI_RECORD_SIZE_MAX, "room");

/* ---- marks ------------------------------------------------------------------------------------ */

/* Continue the keys of the directories that lead to a file. Return the new depth. */
static size_t descend (uint64_t keys[DEPTH_MAX], size_t depth, const char *path)
{
    for (size_t size; *(path += strspn (path, "/")); path += size) {
        size = strcspn (path, "/");
        if (size == 2 && strncmp (path, "..", size) == 0) {
            depth -= depth > 0;
        } else if (size > 1 || *path != '.') {
            uint64_t key = pxi_mix64 (keys[depth] ^ '/');
            for (size_t i = 0; i < size; i++)
                key = pxi_mix64 (key ^ (unsigned char)path[i]);
            depth += depth + 1 < DEPTH_MAX;
            keys[depth] = key;
        }
    }
    return depth;
}

uint64_t pxi_record_key_of_path (const char *directory, const char *path)
{
    uint64_t keys[DEPTH_MAX] = {1};
    const size_t depth = descend (keys, *path == '/' ? 0 : descend (keys, 0, directory), path);
    return keys[depth];
}

static pxi_record_mark mark_of (uint64_t name, const char *value)
{
    const uint64_t sum = value ? pxi_mix_text (name, value) | 1 : 0;
    pxi_record_mark mark;
    memcpy (mark.name, &name, sizeof mark.name);
    memcpy (mark.value, &sum, sizeof mark.value);
    return mark;
}

/* `text` is a name, which may be followed by '=' and a value. */
static uint64_t key_of_variable (const char *text)
{
    uint64_t key = 0;
    for (; *text && *text != '='; text++)
        key = pxi_mix64 (key ^ (unsigned char)*text);
    return key;
}

static const pxi_record_mark *find_mark (const pxi_record *record, uint64_t name)
{
    for (size_t i = 0; i < record->n_marks; i++) {
        if (memcmp (record->marks[i].name, &name, sizeof record->marks[i].name) == 0)
            return &record->marks[i];
    }
    return NULL;
}

/* ---- the submitter ---------------------------------------------------------------------------- */

/* A directory whose path is cut is shared with no host. */
static char *put_text (char *to, const char *text)
{
    const size_t size = strnlen (text, TEXT_SIZE_MAX - 1);
    memcpy (to, text, size);
    to[size] = '\0';
    return to + size + 1;
}

static pxi_record_place place_of (const pxi_file_facts *facts)
{
    return (pxi_record_place){facts->device, facts->inode, facts->born_ns, facts->is_on_network};
}

size_t pxi_record_write (const uint64_t *shipped, size_t n_shipped, char to[PXI_RECORD_SIZE_MAX])
{
    pxi_record_head head = {.host = pxi_host_facts_read (),
                            .is_cxx_classic = pxi_settings_is_cxx_classic ()};
    const char *given = getenv ("HOME"), *home = given && *given == '/' ? given : "";
    const char *end = to + PXI_RECORD_SIZE_MAX - sizeof (pxi_record_mark);
    char link[PATH_MAX];
    pxi_path_facts facts;
    pxi_path_facts_read (".", &facts);
    head.places[PXI_RECORD_WORK] = place_of (&facts.file);
    char *at = put_text (to + sizeof head, facts.directory);
    pxi_path_facts_read (home, &facts);
    head.places[PXI_RECORD_HOME] = place_of (&facts.file);
    at = put_text (at, facts.file.type ? home : "");
    at = put_text (at, setlocale (LC_ALL, NULL));
    at = put_text (at, pxi_settings_zone (&head.zone, link));
    for (size_t i = 0; i < n_shipped && at <= end; i++) {
        const pxi_record_mark mark = mark_of (shipped[i], NULL);
        at = mempcpy (at, &mark, sizeof mark);
    }
    char **variable = environ;
    for (; variable && *variable && at <= end; variable++) {
        const char *value = pxi_variable_is_secret (*variable) ? NULL : strchr (*variable, '=');
        const pxi_record_mark mark =
            mark_of (key_of_variable (*variable), value ? value + 1 : NULL);
        at = mempcpy (at, &mark, sizeof mark);
    }
    head.has_all_variables = !variable || !*variable;
    memcpy (to, &head, sizeof head);
    PXI_ASSERT (at - to <= PXI_RECORD_SIZE_MAX);
    return (size_t)(at - to);
}

/* ---- a worker --------------------------------------------------------------------------------- */

pxi_record *pxi_record_read (const void *bytes, size_t size)
{
    pxi_record *record = size >= sizeof record->head ? malloc (sizeof *record + size) : NULL;
    if (!record)
        return NULL;
    memcpy (&record->head, bytes, sizeof record->head);
    memcpy (record->bytes, bytes, size);
    const char **texts[N_TEXTS] = {&record->directories[PXI_RECORD_WORK],
                                   &record->directories[PXI_RECORD_HOME], &record->locale,
                                   &record->zone};
    size_t at = sizeof record->head;
    for (size_t i = 0; i < N_TEXTS && at <= size; i++) {
        *texts[i] = record->bytes + at;
        at += strnlen (record->bytes + at, size - at) + 1;
    }
    if (at > size || (size - at) % sizeof *record->marks) {
        free (record);
        return NULL;
    }
    record->marks = (const pxi_record_mark *)(record->bytes + at);
    record->n_marks = (size - at) / sizeof *record->marks;
    return record;
}

bool pxi_record_is_shipped (const pxi_record *record, const char *path)
{
    return find_mark (record, pxi_record_key_of_path (record->directories[PXI_RECORD_WORK], path));
}

/* Return false if the worker's value cannot stand for the submitter's. */
static bool judge_variable (const pxi_record *record, const char *name, const char *own,
                            pxi_setting_kind *kind)
{
    const uint64_t key = key_of_variable (name);
    const pxi_record_mark *mark = find_mark (record, key), mine = mark_of (key, own);
    *kind = !mark ? PXI_SETTING_UNSET : mark->value[0] ? PXI_SETTING_SET : PXI_SETTING_SECRET;
    if (!mark)
        return record->head.has_all_variables;
    return *kind == PXI_SETTING_SECRET || memcmp (mark, &mine, sizeof mine) == 0;
}

static pxi_bytes *tell_variable (const pxi_user *user, const char *name)
{
    const char *own = getenv (name);
    pxi_setting_kind kind;
    if (judge_variable (user->pool->purity->record, name, own, &kind))
        return pxi_settings_join (&(uint8_t){kind}, 1, kind == PXI_SETTING_SET ? own : "");
    pxi_user_refuse (user,
                     "it reads the environment variable %.100s, which has another value on %s, and "
                     "%s: pass the value as input",
                     name, user->pool->config.peer_name, pxi_user_why_alone (user));
    return NULL;
}

pxi_bytes *pxi_record_answer (const pxi_user *user, pxi_query_kind kind, const char *name)
{
    const pxi_record *record = user->pool->purity->record;
    PXI_ASSERT (record && kind >= PXI_QUERY_ENVIRONMENT);
    pxi_bytes *answer =
        kind == PXI_QUERY_ENVIRONMENT ? tell_variable (user, name)
        : kind == PXI_QUERY_LOCALE    ? pxi_settings_join ("", 0, record->locale)
        : kind == PXI_QUERY_CXX_LOCALE
            ? pxi_settings_join (&(uint8_t){record->head.is_cxx_classic != 0}, 1, "")
            : pxi_settings_join (&record->head.zone, sizeof record->head.zone, record->zone);
    if (!answer && pxi_user_counts (user))
        pxi_user_refuse (user, "memory is short on %s", user->pool->config.peer_name);
    return answer;
}
