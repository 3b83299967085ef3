#include "commands/files/origin.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <grp.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "base/secrets.h"
#include "commands/host/paths.h"
#include "commands/host/programs.h"
#include "cli/output.h"
#include "cli/scratch.h"
#include "commands/template/shell.h"

enum { INTERPRETERS_MAX = 4 };

/* ---- the directory ---------------------------------------------------------------------------- */

/* Find the path by which the user knows the current directory: compilers write it into objects. */
static bool find_folder (origin *to)
{
    struct stat here, named;
    const char *name = getenv ("PWD");
    if (stat (".", &here) != 0)
        return output_complain ("current directory", strerror (errno));
    bool is_right = name && *name == '/' && strlen (name) < sizeof to->folder &&
                    stat (name, &named) == 0 && named.st_dev == here.st_dev &&
                    named.st_ino == here.st_ino;
    if (is_right)
        strcpy (to->folder, name);
    else if (!getcwd (to->folder, sizeof to->folder))
        return output_complain ("current directory", strerror (errno));
    to->place.from.device = here.st_dev;
    to->place.from.inode = here.st_ino;
    return true;
}

/* Return true if the current directory is `folder`, or below it. */
static bool is_below (const char *folder)
{
    char above[PATH_MAX], here[PATH_MAX];
    if (!realpath (folder, above) || !getcwd (here, sizeof here))
        return output_complain ("--shared", strerror (errno));
    size_t size = strcmp (above, "/") ? strlen (above) : 0;
    if (!strncmp (above, here, size) && (!here[size] || here[size] == '/'))
        return true;
    return output_complain (
        "--shared",
        "expected a directory that contains the current directory, where commands start");
}

static const char *marked; /* for the handler */

static void remove_mark (int number)
{
    unlink (marked);
    raise (number); /* again, and now it ends this process */
}

/* A signal ends peer-run at once. */
static void remove_mark_at_signals (const char *path)
{
    static const int numbers[] = {SIGHUP, SIGINT, SIGPIPE, SIGTERM};
    const struct sigaction removal = {.sa_handler = remove_mark, .sa_flags = (int)SA_RESETHAND};
    struct sigaction before;
    marked = path;
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        if (sigaction (numbers[i], NULL, &before) == 0 && before.sa_handler == SIG_DFL)
            sigaction (numbers[i], &removal, NULL);
    }
}

static bool make_mark_in (const char *folder, origin *to)
{
    to->mark_lock = scratch_make_mark (folder, to->mark);
    return to->mark[0] != '\0';
}

/* The user may have no right to write into the current directory. */
static bool make_mark (origin *to, const char *shared)
{
    char above[PATH_MAX];
    if (!make_mark_in (to->folder, to) && !(realpath (shared, above) && make_mark_in (above, to)))
        return output_complain ("--shared: cannot create the marker file that other hosts use to "
                                "recognize the directory",
                                strerror (errno));
    remove_mark_at_signals (to->mark);
    return true;
}

/* A host compares these inode numbers with its own before it asks for a mark. */
static void take_inodes (origin *to)
{
    struct stat status;
    to->place.user_home = getenv ("HOME");
    if (stat (to->home, &status) == 0)
        to->place.from.inode = status.st_ino;
    if (to->place.user_home && stat (to->place.user_home, &status) == 0)
        to->place.from.home_inode = status.st_ino;
}

static bool is_shared (const origin *of)
{
    return of->mark[0] != '\0';
}

/* ---- variables -------------------------------------------------------------------------------- */

/* A variable that is not set here is not set elsewhere. */
static void put_as_here (variables *to, const char *name)
{
    if (getenv (name))
        variables_set (to, name, getenv (name));
    else
        variables_put (to, name);
}

/* Letters, their order and messages are those of the user. Hosts need the locales of the first categories. */
static void take_locale (origin *to)
{
    static const char *const names[] = {
        "LC_COLLATE",  "LC_CTYPE", "LC_MESSAGES",    "LC_NUMERIC", "LC_TIME",
        "LANG",        "LANGUAGE", "LC_ADDRESS",     "LC_ALL",     "LC_IDENTIFICATION",
        "LC_MONETARY", "LC_NAME",  "LC_MEASUREMENT", "LC_PAPER",   "LC_TELEPHONE"};
    size_t n = 0;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        put_as_here (&to->environment, names[i]);
    for (size_t i = 0; i < ORIGIN_LOCALES_MAX; i++) {
        const char *const sources[] = {getenv ("LC_ALL"), getenv (names[i]), getenv ("LANG"), "C"};
        const char *const *name = sources;
        while (!*name || !**name)
            name++;
        if ((!n || strcmp (*name, to->locales[n - 1])) && place_has_locale (*name))
            to->locales[n++] = *name;
    }
}

enum { ZONE_SIZE_MAX = 8192 };

static ssize_t read_zone (const char *path, char bytes[ZONE_SIZE_MAX])
{
    int fd = open (path, O_RDONLY | O_CLOEXEC);
    ssize_t size = pxi_file_read (fd, bytes, ZONE_SIZE_MAX);
    pxi_descriptor_close (fd);
    return size;
}

/* Name a zone after the installed file with the same content, if any. Its rule alone would lose its history. */
static void find_zone_name (origin *to, const char *path)
{
    char wanted[ZONE_SIZE_MAX], bytes[ZONE_SIZE_MAX];
    glob_t all = {0};
    struct stat status;
    ssize_t size = read_zone (path, wanted);
    to->zone[0] = '\0';
    glob ("/usr/share/zoneinfo/[AEIP]*/{*,*/*}", GLOB_BRACE, NULL, &all);
    for (size_t i = 0; i < all.gl_pathc && !to->zone[0]; i++) {
        const char *other = all.gl_pathv[i];
        if (lstat (other, &status) == 0 && status.st_size == size && !strstr (other, "UTC") &&
            read_zone (other, bytes) == size && !memcmp (bytes, wanted, (size_t)size))
            pxi_format (to->zone, sizeof to->zone, "%s", other + strlen ("/usr/share/zoneinfo/"));
    }
    globfree (&all);
}

/* In a container, /etc/localtime is often a link to UTC, with another zone mounted or copied over its target. */
static void take_zone (origin *to)
{
    char path[PATH_MAX], real[PATH_MAX];
    const char *given = getenv ("TZ"), *name = given ? given + (*given == ':') : "/etc/localtime";
    pxi_format (path, sizeof path, "%s%s", *name == '/' ? "" : "/usr/share/zoneinfo/", name);
    const char *known = *name == '/' && realpath (path, real) ? strstr (real, "/zoneinfo/") : NULL;
    pxi_format (to->zone, sizeof to->zone, "%s",
                known          ? known + strlen ("/zoneinfo/")
                : *name == '/' ? ""
                               : name);
    if (!place_read_zone_rule (path, to->zone_rule, sizeof to->zone_rule))
        pxi_format (to->zone_rule, sizeof to->zone_rule, "%s",
                    *name && *name != '/' ? name : "UTC0");
    else if (strcmp (to->zone_rule, "UTC0") && (!to->zone[0] || strstr (to->zone, "UTC")))
        find_zone_name (to, path);
}

static bool take_variables (origin *to, const origin_plan *plan)
{
    variables *all = &to->environment;
    size_t n_before = all->n;
    for (size_t i = 0; i < plan->n_words; i++)
        variables_put_named (all, plan->words[i]);
    for (char **variable = environ; *variable; variable++) {
        if (!strncmp (*variable, "BASH_FUNC_", strlen ("BASH_FUNC_")))
            variables_put (all, *variable);
    }
    for (size_t i = 0; i < plan->n_names; i++) {
        const char *name = plan->names[i];
        if (!*name || strchr (name, '='))
            return output_complain ("--env", "expected the name of a variable, or _ for all");
        if (strcmp (name, "_"))
            put_as_here (all, name);
        for (char **variable = environ; !strcmp (name, "_") && *variable; variable++) {
            if (!variable_is_of_host (*variable))
                variables_put (all, *variable);
        }
    }
    to->has_private = all->n > n_before;
    return true;
}

/* Nobody can see which variables a program reads, so all are sent, except those of this host and likely secrets. */
static void take_ambient (origin *to)
{
    for (char **variable = environ; *variable; variable++) {
        int size = (int)strcspn (*variable, "=");
        if ((variable_describes_host (*variable) && !variable_describes_job (*variable)) ||
            variables_get (to->environment.all, *variable, (size_t)size))
            continue;
        if (!pxi_variable_is_secret (*variable)) {
            variables_put (&to->ambient, *variable);
            continue;
        }
        text_put (&to->withheld, to->withheld.size ? " " : "");
        text_add (&to->withheld, *variable, (size_t)size);
    }
}

/* Programs ask for the name and the home of their user. */
static void take_user (origin *to)
{
    const struct passwd *user = getpwuid (geteuid ());
    if (user)
        pxi_format (to->user, sizeof to->user, "%s:x:%u:%u:%s:%s:%s\n", user->pw_name, user->pw_uid,
                    user->pw_gid, user->pw_gecos, user->pw_dir, user->pw_shell);
    const struct group *group = getgrgid (getegid ());
    if (group)
        pxi_format (to->group, sizeof to->group, "%s:x:%u:\n", group->gr_name, group->gr_gid);
}

/* ---- programs --------------------------------------------------------------------------------- */

/* Return the user's shell, if it knows more than /bin/sh; else "". Other hosts may have it in another folder. */
static const char *find_shell (void)
{
    char found[PATH_MAX];
    struct stat one, other;
    const char *path = getenv ("SHELL"), *slash = path ? strrchr (path, '/') : NULL;
    const char *name = slash ? slash + 1 : path;
    if (!name || (strcmp (name, "bash") && strcmp (name, "zsh")))
        return "";
    bool is_found =
        program_find (&(program_search){environ, ""}, name, found) && stat (found, &one) == 0;
    if (stat (path, &other) != 0)
        return is_found ? name : "";
    return is_found && one.st_dev == other.st_dev && one.st_ino == other.st_ino ? name : path;
}

/* A virtual root shows the user's own programs. Of those, a host needs only the interpreter. */
static void add_program (origin *to, const origin_plan *plan, size_t *n, const char *name,
                         int depth)
{
    char lack[LIMITS_WHY_SIZE], version[PROGRAM_VERSION_SIZE] = "", path[PATH_MAX], real[PATH_MAX];
    const program_search here = {environ, ""};
    if (strpbrk (name, "={"))
        return;
    if (!program_can_start (&here, name, false, lack)) {
        strcpy (version, PROGRAM_ABSENT);
    } else if (program_is_of_host (&here, name, real)) {
        program_version (&here, name, version);
        name = is_shared (to) || (program_find (&here, name, path) && path_is_of_host (path))
                   ? name
                   : real;
    } else if (is_shared (to) ? *name == '/'
                              : !plan->uses_hosts_software || strchr (name, '/') ||
                                    !strncmp (real, to->home, strlen (to->home))) {
        if (depth < INTERPRETERS_MAX && program_interpreter (real, path))
            add_program (to, plan, n, path, depth + 1);
        return;
    }
    to->programs[*n] = strdup (name);
    to->versions[*n] = strdup (version);
    *n += to->programs[*n] && to->versions[*n];
}

/* Take the programs that a command starts, as far as its words tell. */
static bool take_programs (origin *to, const origin_plan *plan)
{
    const char *script = plan->n_words > 2 ? program_script (plan->words) : NULL;
    const char *command = script ? script : plan->n_words ? plan->words[0] : "";
    const char *document = strstr (command, "<<"); /* what stands there is text */
    size_t n = 0, end = document ? (size_t)(document - command) : strlen (command);
    text word = {0};
    split_word where;
    bool follows = false;
    to->programs = calloc (end + 3, sizeof *to->programs);
    to->versions = calloc (end + 3, sizeof *to->versions);
    if (!to->programs || !to->versions)
        return output_complain ("command", strerror (ENOMEM));
    if (script)
        add_program (to, plan, &n, plan->words[0], 0);
    else if (*to->place.shell && program_needs_bash (command, environ))
        add_program (to, plan, &n, to->place.shell, 0);
    for (size_t at = 0; at < end && split_next (command, &at, &word, &where);) {
        if (program_is_word (command, &word, &where, &follows))
            add_program (to, plan, &n, word.bytes, 0);
    }
    free (word.bytes);
    return true;
}

/* ---- all -------------------------------------------------------------------------------------- */

static void take_process (place_process *to, bool stays)
{
    struct rlimit limit;
    place_host_read (&to->host);
    to->pid = stays ? (uint64_t)getpid () : 0;
    to->group = getegid ();
    to->n_groups = (uint64_t)getgroups (PLACE_GROUPS_MAX, to->groups);
    to->umask = umask (0);
    umask ((mode_t)to->umask);
    for (int i = 0; i < PLACE_LIMITS; i++)
        to->limits[i] =
            getrlimit (place_resources[i], &limit) == 0 ? limit.rlim_cur : RLIM_INFINITY;
}

static bool take_surroundings (origin *to, const origin_plan *plan)
{
    char cpus[24];
    command_place *place = &to->place;
    const char *threads = getenv ("OMP_NUM_THREADS");
    take_process (&place->from, !plan->is_detached);
    place->shell = find_shell ();
    place->workdir = plan->workdir;
    place->path = getenv ("PATH");
    if (!plan->alone) {
        take_locale (to);
        take_zone (to);
    }
    snprintf (cpus, sizeof cpus, "%llu", (unsigned long long)plan->cpus);
    if (plan->cpus)
        variables_set (&to->environment, "OMP_NUM_THREADS", threads ? threads : cpus);
    if (*place->folder)
        variables_set (&to->environment, "PWD", place->folder);
    if (getenv ("TMPDIR")) /* --tmpdir may have set it */
        variables_set (&to->ambient, "TMPDIR", getenv ("TMPDIR"));
    if (!take_variables (to, plan) || (!plan->alone && !take_programs (to, plan)))
        return false;
    if (!plan->alone)
        take_ambient (to);
    if (*place->home)
        take_user (to);
    place->user = to->user;
    place->group = to->group;
    place->ambient = (const char *const *)to->ambient.all;
    place->zone = to->zone;
    place->zone_rule = to->zone_rule;
    place->locales = to->locales;
    place->environment = (const char *const *)to->environment.all;
    place->programs = (const char *const *)to->programs;
    place->versions = (const char *const *)to->versions;
    return (!to->environment.failed && !to->ambient.failed) ||
           output_complain ("--env", strerror (ENOMEM));
}

bool origin_open (origin *made, const origin_plan *plan)
{
    *made = (origin){.place = {.folder = "", .mark = "", .home = ""}};
    if (plan->shared || plan->alone) {
        if (!find_folder (made))
            return false;
        made->place.folder = made->folder;
    } else if (getcwd (made->home, sizeof made->home)) {
        made->place.home = made->home;
    } else {
        return output_complain ("current directory", strerror (errno));
    }
    if (plan->shared && (!is_below (plan->shared) || !make_mark (made, plan->shared)))
        return false;
    if (made->home[0])
        take_inodes (made);
    made->place.mark = made->mark;
    return take_surroundings (made, plan);
}

void origin_close (origin *of)
{
    if (of->mark[0]) {
        unlink (of->mark);
        pxi_descriptor_close (of->mark_lock);
    }
    variables_free (&of->environment);
    variables_free (&of->ambient);
    free (of->withheld.bytes);
    text_free_all (of->programs);
    text_free_all (of->versions);
    *of = (origin){0};
}
