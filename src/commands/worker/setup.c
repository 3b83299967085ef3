/* On the host of peer-run, a command has all variables of peer-run, read from /proc, so they never pass the network. A
 * peer of another user can't read them, and other people's tasks could read them there: it leaves the commands to the
 * slots of peer-run. In a virtual root, a command has the variables that were sent, and those that describe its host.
 * Outside one, on another host, the variables that were sent go on top of those of the peer. */
#include "commands/worker/setup.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/print.h"
#include "commands/cc/call.h"
#include "commands/worker/attempt.h"
#include "commands/policy/modes.h"
#include "commands/worker/in_place.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* protects what follows, and all setups */
static setup *first;

/* ---- the environment -------------------------------------------------------------------------- */

/* False: the variables of peer-run cannot be read. */
static bool put_all (variables *to, uint64_t pid)
{
    char path[48], *variable = NULL;
    size_t room = 0;
    snprintf (path, sizeof path, "/proc/%llu/environ", (unsigned long long)pid);
    FILE *file = fopen (path, "re");
    if (!file)
        return false;
    while (getdelim (&variable, &room, '\0', file) > 0)
        variables_put (to, variable);
    free (variable);
    fclose (file);
    return true;
}

/* The user's folders come first. */
static void put_path (variables *to, const char *users)
{
    text path = {0};
    const char *hosts = getenv ("PATH");
    text_put (&path, ":");
    text_put (&path, users);
    for (const char *at = hosts ? hosts : "/usr/bin:/bin"; *at; at += *at == ':') {
        char folder[PATH_MAX];
        size_t size = strcspn (at, ":");
        pxi_format (folder, sizeof folder, ":%.*s", (int)size, at);
        const char *found = path.failed ? NULL : strstr (path.bytes, folder);
        if (size && !(found && strchr (":", found[strlen (folder)])))
            text_put (&path, folder);
        at += size;
    }
    to->failed |= path.failed;
    if (!path.failed)
        variables_set (to, "PATH", path.bytes + 1);
    free (path.bytes);
}

/* With a name that a host lacks, programs would silently take UTC. In a container, the name may also stand for another
 * zone, since a bind mount on /etc/localtime covers the target of that link. */
static void put_zone (variables *to, const command_place *place)
{
    char path[PATH_MAX], rule[NAME_MAX + 1];
    pxi_format (path, sizeof path, "/usr/share/zoneinfo/%s", place->zone);
    bool has_name = *place->zone && place_read_zone_rule (path, rule, sizeof rule) &&
                    !strcmp (rule, place->zone_rule);
    variables_set (to, "TZ", has_name ? place->zone : place->zone_rule);
}

static void put_sent (variables *to, const work *of, bool has_locations)
{
    const command_place *place = &of->place;
    for (const char *const *variable = place->ambient; *variable; variable++) {
        if ((has_locations || !variable_is_location (*variable)) && !variable_is (*variable, "TZ"))
            variables_put (to, *variable);
    }
    if (of->plan->is_call)
        variables_set (to, CALL_INSIDE, "1");
    for (const char *const *variable = place->environment; *variable; variable++)
        variables_put (to, *variable);
    if (*place->spool)
        variables_set (to, SPOOL_VARIABLE, place->spool);
}

/* A variable that the command's text names, and that only this host has, is meant to be the host's. Without its
 * optional locks, git only reads a repository, which is all that is exported. The Python executor
 * recognizes a virtual root by the spelling of --spool. */
static void make_rooted (variables *to, const work *of)
{
    char spool[PATH_MAX + 2];
    for (char **variable = environ; *variable; variable++) {
        if (variable_describes_host (*variable))
            variables_put (to, *variable);
    }
    for (size_t i = 0; i < of->plan->n_words; i++)
        variables_put_named (to, of->words[i]);
    variables_set (to, "GIT_OPTIONAL_LOCKS", "0");
    put_zone (to, &of->place);
    put_sent (to, of, true);
    pxi_format (spool, sizeof spool, "%s/.", of->place.spool);
    if (*of->place.spool)
        variables_set (to, SPOOL_VARIABLE, spool);
}

static void make_environment (setup *made, const work *of)
{
    variables *to = &made->environment;
    const command_place *place = &of->place;
    bool has_all = made->is_same_host && put_all (to, place->from.pid);
    for (char **variable = environ; !has_all && *variable; variable++)
        variables_put (to, *variable);
    has_all |= made->is_own;
    made->is_like_here &= has_all;
    if (!has_all && made->is_same_host && of->plan->own_peer[0])
        made->refusal = (px_reason){.code = PXI_WHY_SAME_HOST};
    if (!has_all && *place->path)
        put_path (to, place->path);
    if (!has_all)
        put_zone (to, place);
    put_sent (to, of, has_all);
    for (size_t i = 0; made->is_like_here && of->plan->isolates && i < to->n; i++)
        variables_put (&made->rooted, to->all[i]);
    if (*place->home && (!made->is_own || of->plan->isolates))
        make_rooted (&made->rooted, of);
}

bool setup_list_environment (work *of)
{
    const variables *common =
        *of->place.folder || of->is_copied ? &of->setup->environment : &of->setup->rooted;
    static char has_store[] = DRIVEN_STORE_VARIABLE "=1";
    static char is_in_place[] = IN_PLACE_VARIABLE "=1";
    char spool[PATH_MAX];
    size_t n = 0, n_own = 6;
    for (const char *note = NULL; (note = work_note (of, (char[]){NOTE_VARIABLE, 0}, note));)
        n_own++;
    char **all = of->environment = calloc (common->n + n_own + 1, sizeof *all);
    if (!all)
        return false;
    snprintf (of->number[0], sizeof of->number[0], "PARALLEL_SEQ=%llu",
              (unsigned long long)of->request->number);
    snprintf (of->number[1], sizeof of->number[1], "PARALLEL_JOBSLOT=%u", of->result.slot);
    all[n++] = of->number[1];
    if (of->plan->server)
        snprintf (of->number[0], sizeof of->number[0], PEER_VARIABLE "=%s", of->result.peer);
    all[n++] = of->number[0];
    if (of->gpus)
        all[n++] = of->gpu_variable.bytes;
    if (of->store)
        all[n++] = has_store;
    if (of->is_shared && *of->place.spool) {
        in_place_name_spool (of, spool);
        if (asprintf (&all[n], SPOOL_VARIABLE "=%s", spool) < 0)
            return false;
        of->spool_variable = all[n++];
        all[n++] = is_in_place;
    }
    for (const char *note = NULL; (note = work_note (of, (char[]){NOTE_VARIABLE, 0}, note));) {
        if (!variable_is (note, "PARALLEL_SEQ") && !variable_is (note, "PARALLEL_JOBSLOT"))
            all[n++] = (char *)(uintptr_t)note;
    }
    n_own = n;
    for (size_t i = 0; i < common->n; i++) {
        size_t own = 0;
        while (own < n_own && !variable_is (common->all[i], all[own]))
            own++;
        if (own == n_own && strchr (common->all[i], '='))
            all[n++] = common->all[i];
    }
    return true;
}

/* ---- setups ----------------------------------------------------------------------------------- */

/* Soft limits are those of the user, as far as the hard ones of this host allow. */
static void read_process (setup *made, const place_process *from)
{
    struct sigaction action;
    for (int i = 0; i < PLACE_LIMITS; i++) {
        struct rlimit *limit = &made->limits[i];
        getrlimit (place_resources[i], limit);
        limit->rlim_cur = from->limits[i] < limit->rlim_max ? from->limits[i] : limit->rlim_max;
    }
    sigemptyset (&made->ignored);
    for (int number = 1; number < SIGRTMIN; number++) {
        if (sigaction (number, NULL, &action) == 0 && action.sa_handler == SIG_IGN)
            sigaddset (&made->ignored, number);
    }
}

static void setup_free (setup *of)
{
    variables_free (&of->rooted);
    variables_free (&of->environment);
    free (of);
}

static bool is_foreign (const command_plan *plan)
{
    struct utsname own = {0};
    return uname (&own) == 0 && strncmp (own.machine, plan->machine, sizeof plan->machine - 1) != 0;
}

static void limit_system (setup *made, const work *of)
{
    const command_plan *plan = of->plan;
    if (made->is_like_here)
        return;
    if (plan->system == SYSTEM_BORROWED && is_foreign (plan))
        made->refusal = pxi_reason_of (PX_REASON_LACKS, "the CPU architecture for --software mine");
    made->system = plan->system != SYSTEM_RESTARTS || !is_foreign (plan) ? (system_use)plan->system
                   : plan->is_call                                       ? SYSTEM_ABORTS
                                                                         : SYSTEM_WARNS;
}

static setup *setup_new (const work *of)
{
    setup *made = calloc (1, sizeof *made);
    const command_place *place = &of->place;
    if (!made)
        return NULL;
    made->nonce = of->plan->nonce;
    place_host_read (&made->host);
    made->is_own = !strcmp (of->plan->own_peer, px_task_peer_name (of->task));
    made->is_same_host = place->from.pid && place_host_is (&made->host, &place->from.host);
    made->is_like_here =
        made->is_own || (made->is_same_host && made->host.user == place->from.host.user &&
                         made->host.mounts == place->from.host.mounts);
    read_process (made, &place->from);
    make_environment (made, of);
    limit_system (made, of);
    if (of->plan->spares_host && !made->is_own && place_host_is (&made->host, &place->from.host))
        made->refusal = (px_reason){.code = PXI_WHY_SAME_HOST};
    if (!made->environment.failed && !made->rooted.failed)
        return made;
    setup_free (made);
    return NULL;
}

/* Setups of earlier jobs go when another job comes. */
static setup *find (const work *of)
{
    for (setup **at = &first; *at;) {
        setup *found = *at;
        if (found->nonce == of->plan->nonce)
            return found;
        if (found->n_users) {
            at = &found->next;
            continue;
        }
        *at = found->next;
        setup_free (found);
    }
    setup *made = setup_new (of);
    if (made) {
        made->next = first;
        first = made;
    }
    return made;
}

bool setup_take (work *of)
{
    pthread_mutex_lock (&lock);
    of->setup = find (of);
    if (of->setup)
        of->setup->n_users++;
    pthread_mutex_unlock (&lock);
    if (!of->setup)
        return false;
    of->result.is_like_here = of->setup->is_like_here;
    const mode_host host = {.is_like_here = of->setup->is_like_here};
    if (*of->place.home && modes_choose (0, of->plan->isolates, host) == FILE_MODE_IN_PLACE)
        of->place.folder = of->place.home;
    return true;
}

void setup_release (setup *of)
{
    pthread_mutex_lock (&lock);
    if (of)
        of->n_users--;
    pthread_mutex_unlock (&lock);
}

/* ---- admission -------------------------------------------------------------------------------- */

/* Note that this host lacks something that all commands need. A compiler that is not observed can borrow, too. */
static void note_lack (const work *of, const char *lack)
{
    setup *in = of->setup;
    const command_plan *plan = of->plan;
    const bool is_local_too = plan->if_different == DIFFERENCE_BORROWS;
    const bool may_borrow = in->system == SYSTEM_RESTARTS
                                ? is_local_too || !plan->once
                                : is_local_too && !plan->system && !is_foreign (plan);
    if (!may_borrow || in->mode != FILE_MODE_ROOT)
        in->refusal = pxi_reason_of (PX_REASON_LACKS, lack);
    else if (!*in->lack)
        pxi_format (in->lack, sizeof in->lack, "%s", lack);
}

/* Missing libraries show when a command fails, which costs nothing before. But a command that starts at most once, or a
 * program that stays, has no second chance. */
static void look_for_programs (work *of)
{
    setup *in = of->setup;
    char lack[LIMITS_WHY_SIZE], version[PROGRAM_VERSION_SIZE], path[PATH_MAX];
    const program_search search = {in->environment.all, of->place.folder};
    bool with_libraries = of->plan->once || of->plan->server || of->plan->is_detached;
    /* A program that only this host has would be missing from the submitter's software. */
    for (size_t i = 0; of->place.programs[i] && in->system == SYSTEM_RESTARTS; i++) {
        if (!strcmp (of->place.versions[i], PROGRAM_ABSENT) &&
            program_is_of_host (&search, of->place.programs[i], path))
            in->system = SYSTEM_WARNS;
    }
    for (const char *const *locale = of->place.locales; *locale && !in->refusal.code; locale++) {
        pxi_format (lack, sizeof lack, "the locale %s", *locale);
        if (!place_has_locale (*locale))
            note_lack (of, lack);
    }
    for (size_t i = 0; of->place.programs[i] && !in->refusal.code; i++) {
        const char *name = of->place.programs[i], *wanted = of->place.versions[i];
        if (!strcmp (wanted, PROGRAM_ABSENT))
            continue;
        if (!program_can_start (&search, name, with_libraries, lack)) {
            note_lack (of, lack);
            continue;
        }
        if (!*wanted || in->differs[0] || of->result.is_like_here)
            continue;
        program_version (&search, name, version);
        if (strcmp (version, wanted))
            pxi_format (in->differs, sizeof in->differs, "%s", name);
        const bool is_strict = of->plan->same_programs && !of->plan->is_call;
        pxi_format (lack, sizeof lack, "this version of %s%s", name,
                    is_strict ? " (--same-programs)" : "");
        if (in->differs[0] && of->plan->is_call)
            note_lack (of, lack);
        else if (in->differs[0] && is_strict)
            in->refusal = pxi_reason_of (PX_REASON_LACKS, lack);
    }
}

/* The marker file of --shared goes with peer-run, which a detached job outlives. Hosts then recognize the directory by
 * its inode number, which network file systems keep. */
static bool has_directory (const work *of, px_reason *why)
{
    char missing[PX_WHY_SIZE];
    struct stat status;
    if (place_is_here (&of->place, missing) ||
        (of->plan->is_detached && *of->place.mark && stat (of->place.folder, &status) == 0 &&
         status.st_ino == of->place.from.inode))
        return true;
    *why = pxi_reason_of (PX_REASON_OTHER, missing);
    return false;
}

/* With the user's home directory, commands in place also need the variables that lead to the settings in it. */
static void put_home (setup *in, const command_place *place)
{
    for (const char *const *variable = place->ambient; *variable; variable++) {
        if (variable_is (*variable, "HOME") || !strncmp (*variable, "XDG_", strlen ("XDG_")))
            variables_put (&in->environment, *variable);
    }
}

/* Choose the file mode of a remote host, once. False: that is not possible now, and `why` says why. */
static bool choose_mode (work *of, px_reason *why)
{
    setup *in = of->setup;
    const command_plan *plan = of->plan;
    in->has_mounts = in->has_mounts || attempt_find_mounts (of);
    if (!in->has_mounts) {
        *why = (px_reason){.code = PXI_WHY_NO_ANSWER};
        return false;
    }
    const bool may_mount = plan->modes & MODES_ROOT;
    const vroot_support support =
        may_mount ? attempt_probe_root (plan, &of->place, why) : VROOT_UNSUPPORTED;
    const mode_host host = {.is_own = in->is_own,
                            .has_root = support == VROOT_SUPPORTED,
                            .shares = may_mount ? in->mounts.has_start : setup_shares (of)};
    file_mode mode = modes_choose (plan->modes, plan->isolates, host);
    if (support == VROOT_UNKNOWN)
        return false;
    if (may_mount && !attempt_agree_on_mode (of, &mode)) {
        *why = (px_reason){.code = PXI_WHY_NO_ANSWER};
        return false;
    }
    if (mode == FILE_MODE_ROOT && !host.has_root)
        return false;
    if (!may_mount && !mode)
        *why = (px_reason){.code = PXI_WHY_UNSHARED};
    if (mode == FILE_MODE_IN_PLACE && in->mounts.has_home && in->mounts.proof)
        put_home (in, &of->place);
    in->has_mode = true;
    in->mode = mode;
    *(mode == FILE_MODE_NONE ? &in->refusal : &in->no_root) = *why;
    return true;
}

/* The lock is held. */
static setup_answer admit (work *of, px_reason *why)
{
    setup *in = of->setup;
    bool is_remote = !*of->place.folder;
    *why = pxi_clock_ns () < in->outage.until_ns ? in->fault : in->refusal;
    if (why->code)
        return SETUP_REFUSES;
    if (is_remote && !in->has_mode && !choose_mode (of, why))
        return SETUP_FAULT;
    if ((of->is_shared = is_remote && in->mode == FILE_MODE_IN_PLACE))
        of->place.folder = of->place.home;
    of->is_copied = is_remote && in->mode == FILE_MODE_COPY;
    if (!in->has_looked && !in->is_own && in->system != SYSTEM_BORROWED)
        look_for_programs (of);
    in->has_looked = true;
    *why = in->refusal.code ? in->refusal : in->no_root;
    return in->refusal.code ? SETUP_REFUSES : SETUP_READY;
}

/* A command that names a path which is not shared runs in copy mode instead. A persistent worker cannot change its
 * mode for the arguments of one call. */
static setup_answer admit_in_place (work *of)
{
    char path[PATH_MAX];
    const in_place_answer answer = in_place_check (of, path);
    if (answer == IN_PLACE_FITS)
        return SETUP_READY;
    if (answer == IN_PLACE_UNWANTED)
        return SETUP_UNWANTED;
    if (answer == IN_PLACE_LACKS_ARGUMENT || of->plan->modes == MODES_SHARED) {
        of->err = (of->unshared = strdup (path)) ? of->err : PX_ENOMEM;
        return of->unshared ? SETUP_UNSHARED : SETUP_UNWANTED;
    }
    of->is_shared = false;
    of->is_copied = true;
    of->place.folder = "";
    return SETUP_READY;
}

bool setup_shares (const work *of)
{
    const mounts *shared = &of->setup->mounts;
    return shared->proof && shared->has_start && !of->plan->once;
}

setup_answer setup_admit (work *of, px_reason *why)
{
    if (*of->place.folder && !*of->place.home && !has_directory (of, why))
        return SETUP_REFUSES;
    for (const char *note = NULL; (note = work_note (of, (char[]){NOTE_BARRED, 0}, note));) {
        if (!strcmp (note, px_task_peer_name (of->task))) {
            *why = (px_reason){.code = PXI_WHY_BARRED};
            return SETUP_REFUSES;
        }
    }
    pthread_mutex_lock (&lock);
    setup_answer answer = admit (of, why);
    pthread_mutex_unlock (&lock);
    return answer == SETUP_READY && of->is_shared ? admit_in_place (of) : answer;
}

/* The dispatcher of peer-cc times the pause, since each call is a job of its own. */
void setup_pause (work *of, const px_reason *why)
{
    of->result.flags |= RESULT_HOST_PAUSES;
    pthread_mutex_lock (&lock);
    of->setup->fault = *why;
    if (!of->plan->is_call)
        outage_note (&of->setup->outage, pxi_clock_ns ());
    pthread_mutex_unlock (&lock);
}

void setup_recover (work *of)
{
    of->setup->has_run = true;
    pthread_mutex_lock (&lock);
    of->setup->outage.pause_ns = 0;
    pthread_mutex_unlock (&lock);
}
