#include "commands/files/lending.h"

#include <fnmatch.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/print.h"
#include "commands/files/rules.h"
#include "commands/host/programs.h"

/* ---- questions -------------------------------------------------------------------------------- */

static void tell (const lender *by, system_notice kind, const char *about)
{
    if (by->note)
        by->note (by->context, kind, by->peer, about);
}

/* The worker's path is canonical on its own host, but may lead through symbolic links on this one. */
static bool has_path (const exports *job, const char *path, uint32_t flags, struct stat *status)
{
    return (system_has (system_software, path) ||
            (job->may_lend && system_has (system_settings, path))) &&
           (stat (path, status) == 0 || ((flags & WANT_LIBRARY) && system_has_library (path)));
}

static void answer_want (const lender *by, const record *request, text *to)
{
    char real[PATH_MAX];
    struct stat status = {0};
    const char *path = request->path;
    const bool exists = has_path (by->command->job, path, request->flags, &status);
    record told = {RECORD_FILE, .state = {.mode = exists ? S_IFREG : 0}, .path = path};
    facts with = {.command = by->command};
    text names = {0};
    if (exists && (request->flags & WANT_NAMES) && realpath (path, real) &&
        system_has (system_software, real) && facts_list (&with, real, SIZE_MAX, &names) >= 0)
        told = (record){RECORD_LISTING, .state = file_state_of (&status), .path = path,
                        .bytes = names.bytes, .size = names.size};
    record_add (to, &told);
    facts_close (&with);
    free (names.bytes);
    if (exists && (request->flags & WANT_WARNING))
        tell (by, NOTICE_MISSES, path);
    if (exists && request->state.inode && by->earlier)
        recall_note_miss (by->earlier, request->state.inode, path);
}

static bool answer_offer (const lender *by, const record *request, text *to)
{
    char missed[PATH_MAX] = "";
    system_offer offer;
    exports *job = (exports *)(uintptr_t)by->command->job;
    memcpy (&offer, request->bytes, sizeof offer);
    const char *lack = (const char *)request->bytes + sizeof offer;
    uint32_t parts = 0;
    if (offer.use == SYSTEM_RESTARTS && offer.if_different != DIFFERENCE_IGNORED) {
        const fingerprint own = fingerprint_take (rules_variable (job, "PATH"), offer.run);
        for (int i = 0; i < FINGERPRINT_PARTS; i++)
            parts |= (uint32_t)(own.parts[i] != offer.host.parts[i]) << i;
    }
    const bool is_inherited = by->earlier && recall_find_miss (by->earlier, offer.key, missed);
    const bool was_missed = has_path (job, missed, WANT_LIBRARY, &(struct stat){0});
    system_use use = system_choose (&offer, parts != 0, was_missed);
    if (use == SYSTEM_BORROWED && !job->may_lend)
        use = SYSTEM_WARNS;
    if (use == SYSTEM_RESTARTS && !by->earlier)
        use = SYSTEM_ABORTS;
    PXI_ASSERT (use != SYSTEM_UNDECIDED || was_missed);
    if (use == SYSTEM_BORROWED && (parts || *lack))
        tell (by, parts ? NOTICE_DIFFERS : NOTICE_BORROWS, parts ? fingerprint_name (parts) : lack);
    if (use == SYSTEM_BORROWED)
        job->is_lending = true;
    record_add (to, &(record){RECORD_SOFTWARE, use, use == SYSTEM_BORROWED ? 0 : parts,
                              .state.size = is_inherited, .path = was_missed ? missed : "/"});
    return use != SYSTEM_UNDECIDED;
}

/* Write where this host has the program or the library that a host has at a path. False: it has none. */
static bool find_counterpart (const exports *job, const char *path, char found[PATH_MAX])
{
    char directory[PATH_MAX];
    text searched = {0};
    bool is_searched = false;
    if (access (strcpy (found, path), F_OK) == 0)
        return true;
    path_parent (path, directory);
    fingerprint_list_programs (rules_variable (job, "PATH"), &searched);
    for (const char *at; (at = text_pop (&searched));)
        is_searched |= !strcmp (at, directory);
    free (searched.bytes);
    const char *leaf = strrchr (path, '/') + 1;
    if (is_searched)
        return program_find (&(program_search){job->environment.all, job->directory}, leaf, found);
    pxi_format (found, PATH_MAX, "/usr/lib/%s", leaf);
    return system_has_library (found);
}

/* A search that finds the same name in a later directory has missed nothing. */
static void take_notice (const lender *by, const record *notice)
{
    char own[PATH_MAX];
    const char *path = notice->path;
    const bool is_font = notice->flags == NOTICE_USES && system_has (fingerprint_fonts, path);
    const bool hides =
        notice->flags == NOTICE_HIDES && !find_counterpart (by->command->job, path, own);
    if (hides && by->earlier)
        recall_forget_inherited (by->earlier);
    if (hides || notice->flags == NOTICE_UNOBSERVED)
        tell (by, (system_notice)notice->flags, path);
    else if (is_font || (notice->flags == NOTICE_USES && system_has (system_software, path) &&
                         find_counterpart (by->command->job, path, own) &&
                         fingerprint_file (own) != notice->state.inode))
        tell (by, NOTICE_USES, is_font ? SYSTEM_FONTS : strrchr (path, '/') + 1);
}

bool lending_answer (const lender *by, record_reader requests, text *to)
{
    for (record request; record_next (&requests, &request);) {
        if (request.kind == RECORD_WANT_SYSTEM)
            answer_want (by, &request, to);
        else if (request.kind == RECORD_NOTICE)
            take_notice (by, &request);
        else if (request.kind == RECORD_SOFTWARE && request.size > sizeof (system_offer))
            return answer_offer (by, &request, to);
    }
    return true;
}

/* ---- the data of packages --------------------------------------------------------------------- */

static pthread_mutex_t linked_lock = PTHREAD_MUTEX_INITIALIZER;
static table linked; /* the paths in /var/lib to which links of the system software lead */

void lending_follow (const exports *of, const char *link, const char *target)
{
    way on;
    if (!of->job->is_lending || !system_has (system_software, link) || !strstr (target, "var/lib/"))
        return;
    pthread_mutex_lock (&linked_lock);
    for (way_begin (&on, of, link); way_next (&on, of);) {
        if (fnmatch ("/var/lib/?*", on.path, 0) == 0 &&
            (S_ISLNK (on.state.mode) || !on.rest[strspn (on.rest, "/")]))
            table_get (&linked, on.path, 0);
    }
    pthread_mutex_unlock (&linked_lock);
}

/* The accounts of services have their home directories there. */
static bool is_lent_data (const exports *of, const char *path)
{
    bool is_linked = false;
    if (!path_is_within (path, "/var/lib") || path_is_within (path, of->job->home))
        return false;
    pthread_mutex_lock (&linked_lock);
    TABLE_EACH (const char, at, &linked)
        is_linked |= path_is_within (path, table_key (at));
    pthread_mutex_unlock (&linked_lock);
    return is_linked;
}

/* ---- the policy ------------------------------------------------------------------------------- */

/* Return true if a path in a system directory is exported for a reason of its own. */
static bool is_exported_itself (const exports *of, const char *path, uint32_t verdict)
{
    return (verdict & (ALLOWS_WRITE | IS_LISTED | IS_REACHED)) ||
           (rules_at (of, path) & RULE_SERVED) || rules_is_below_served (of, path);
}

/* Some settings are large files of defaults, with words that look like those of secrets. */
uint32_t lending_judge (const exports *of, const char *path, uint32_t verdict)
{
    static const char *const among_software[] = {"/usr/etc", "/usr/local/etc", NULL};
    char copy[PATH_MAX], *rest = strcpy (copy, path) + 1;
    const char *leaf = strrchr (path, '/') + 1;
    if (verdict & ALLOWS_READ
            ? !system_has (among_software, path) || is_exported_itself (of, path, verdict)
            : !of->job->is_lending || of->job->saved_fault ||
                  (!system_has (system_settings, path) && !is_lent_data (of, path)) ||
                  system_has (system_identity, path))
        return verdict;
    while (rest) {
        if (listed_matches (of, PATTERNS_SECRET, strsep (&rest, "/")))
            return (verdict & ~(uint32_t)(ALLOWS_READ | IS_SOFTWARE)) | IS_SECRET;
    }
    const bool is_standard = !strcmp (leaf, "ld.so.cache") || !strcmp (leaf, "openssl.cnf") ||
                             !strcmp (leaf, "java.security");
    return verdict | ALLOWS_READ | IS_LENT | IS_SOFTWARE | (is_standard ? 0 : IS_EXAMINED);
}

bool lending_withholds (const exports *of, const char *path, uint32_t verdict)
{
    char at[PATH_MAX];
    struct stat status;
    if ((!system_has (system_software, path) && !system_has (system_settings, path) &&
         !(verdict & IS_LENT)) ||
        is_exported_itself (of, path, verdict))
        return false;
    mode_t needed = S_IROTH;
    for (strcpy (at, path); at[1]; path_parent (at, at), needed = S_IXOTH) {
        if (lstat (at, &status) != 0 || !(status.st_mode & needed))
            return true;
    }
    return false;
}
