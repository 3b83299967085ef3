/* The environment, the locale and the time zone. A task gets each variable of the submitter when it first reads it. The
 * other two belong to the whole process, so a worker takes them over only if it serves no other purpose, and no other
 * job relies on them. Otherwise they have to be the same already. */
#include "exec/purity/state.h"

#include <dlfcn.h>
#include <locale.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/print.h"
#include "base/secrets.h"
#include "exec/fiber.h"

typedef struct pxi_setting {
    struct pxi_setting *next;
    char *value;      /* NULL = unset */
    uint32_t changes; /* this and the next: of the run that has asked */
    uint64_t heir;
    bool is_own; /* a task has set it here, and the other fields are unused */
    char name[];
} pxi_setting;

/* Tasks may keep the values in their variables, so these are never freed. Each is stored once. */
typedef struct kept_value {
    struct kept_value *next;
    char text[];
} kept_value;

static struct {
    pthread_mutex_t lock;
    bool is_owned;
    _Atomic bool is_spent;
    uint32_t n_with_locale, n_with_zone; /* pools that rely on them */
    kept_value *values;
} process = {.lock = PTHREAD_MUTEX_INITIALIZER};

void pxi_purity_own_process (void)
{
    pthread_mutex_lock (&process.lock);
    process.is_owned = true;
    pthread_mutex_unlock (&process.lock);
}

void pxi_settings_spend_process (void)
{
    process.is_spent = true;
}

bool pxi_purity_has_spent_process (void)
{
    return process.is_spent;
}

void pxi_settings_fini (pxi_pool *pool)
{
    pxi_purity *purity = pool->purity;
    for (pxi_setting *setting; (setting = purity->settings); free (setting))
        purity->settings = setting->next;
    pthread_mutex_lock (&process.lock);
    process.n_with_locale -= purity->has_locale;
    process.n_with_zone -= purity->has_zone;
    pthread_mutex_unlock (&process.lock);
}

/* ---- the settings of this process ------------------------------------------------------------- */

/* Return whether std::locale::global () was not called with another locale. */
bool pxi_settings_is_cxx_classic (void)
{
    const void *const *(*classic) (void);
    void (*construct) (const void **), (*destroy) (const void **);
    const void *global = NULL;
    void *const found[] = {dlsym (RTLD_DEFAULT, "_ZNSt6locale7classicEv"),
                           dlsym (RTLD_DEFAULT, "_ZNSt6localeC1Ev"),
                           dlsym (RTLD_DEFAULT, "_ZNSt6localeD1Ev")};
    if (!found[0] || !found[1] || !found[2])
        return true;
    memcpy (&classic, &found[0], sizeof classic);
    memcpy (&construct, &found[1], sizeof construct);
    memcpy (&destroy, &found[2], sizeof destroy);
    construct (&global);
    const bool is_classic = global == *classic ();
    destroy (&global);
    return is_classic;
}

uint64_t pxi_settings_locale_key (void)
{
    const char *name = setlocale (LC_ALL, NULL);
    return strcmp (name, "C") != 0 ? pxi_mix_text (0, name) : 0;
}

/* Return a checksum of the offsets from UTC, four times in each year from 1970 to 2100. */
static uint64_t sum_of_zone (void)
{
    uint64_t sum = 0;
    struct tm local;
    tzset ();
    for (time_t at = 0; at < 4102444800; at += 7889400) {
        if (localtime_r (&at, &local))
            sum = pxi_mix_text (pxi_mix64 (sum) + (uint64_t)local.tm_gmtoff, local.tm_zone);
    }
    return sum;
}

const char *pxi_settings_zone (uint64_t *sum, char link[PATH_MAX])
{
    static const char directory[] = "zoneinfo/";
    const char *name = getenv ("TZ");
    *sum = sum_of_zone ();
    if (name)
        return name;
    const ssize_t size = readlink ("/etc/localtime", link, PATH_MAX - 1);
    link[size > 0 ? size : 0] = '\0';
    name = strstr (link, directory);
    return name ? name + strlen (directory) : "UTC";
}

pxi_bytes *pxi_settings_join (const void *head, size_t head_size, const char *text)
{
    pxi_bytes *bytes = pxi_bytes_new (head_size + strlen (text) + 1);
    if (bytes)
        strcpy (mempcpy (pxi_bytes_data (bytes), head, head_size), text);
    return bytes;
}

static pxi_bytes *tell_variable (const char *name)
{
    const char *value = getenv (name);
    char *both;
    if (!value)
        return pxi_settings_join (&(uint8_t){PXI_SETTING_UNSET}, 1, "");
    if (asprintf (&both, "%s=%s", name, value) < 0)
        return NULL;
    const bool is_secret = pxi_variable_is_secret (both);
    free (both);
    return pxi_settings_join (&(uint8_t){is_secret ? PXI_SETTING_SECRET : PXI_SETTING_SET}, 1,
                              is_secret ? "" : value);
}

pxi_bytes *pxi_settings_answer (pxi_query_kind kind, const char *name)
{
    char link[PATH_MAX];
    if (kind == PXI_QUERY_ENVIRONMENT)
        return tell_variable (name);
    if (kind == PXI_QUERY_LOCALE)
        return pxi_settings_join ("", 0, setlocale (LC_ALL, NULL));
    if (kind == PXI_QUERY_CXX_LOCALE)
        return pxi_settings_join (&(uint8_t){pxi_settings_is_cxx_classic ()}, 1, "");
    uint64_t sum;
    const char *zone = pxi_settings_zone (&sum, link);
    return pxi_settings_join (&sum, sizeof sum, zone);
}

/* ---- a worker --------------------------------------------------------------------------------- */

/* Return an answer that has `head_size` bytes and then a text; NULL = there is none. */
static pxi_bytes *ask (const pxi_user *user, pxi_query_kind kind, const char *name,
                       size_t head_size, const char *what)
{
    pxi_bytes *answer =
        pxi_user_ask (user, (pxi_query){.kind = kind}, name, strlen (name) + 1, what);
    const size_t size = pxi_bytes_size (answer);
    if (!answer || (size > head_size && !((const char *)pxi_bytes_data (answer))[size - 1]))
        return answer;
    pxi_bytes_release (answer);
    pxi_user_refuse (user, "it uses %.200s, and the submitter's answer about that is malformed",
                     what);
    return NULL;
}

/* These variables describe the host, its devices, or how this process was started. */
static bool belongs_to_host (const char *name)
{
    static const char *const prefixes[] = {"TMPDIR", "LD_",     "PX_",   "PEEREXEC_", "MALLOC_",
                                           "OCL_",   "OPENCL_", "POCL_", "GLIBC_",    "GLIBCXX_"};
    for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes; i++) {
        if (strncmp (name, prefixes[i], strlen (prefixes[i])) == 0)
            return true;
    }
    return strstr (name, "_VISIBLE_DEVICES") || strstr (name, "SAN_OPTIONS");
}

static char *keep_value (const char *text)
{
    pthread_mutex_lock (&process.lock);
    kept_value *kept = process.values;
    while (kept && strcmp (kept->text, text) != 0)
        kept = kept->next;
    if (!kept && (kept = malloc (sizeof *kept + strlen (text) + 1))) {
        strcpy (kept->text, text);
        kept->next = process.values;
        process.values = kept;
    }
    pthread_mutex_unlock (&process.lock);
    return kept ? kept->text : NULL;
}

/* Return what tasks get for a variable; NULL = their run does not count. If the submitter cannot run them, they may
 * use a variable of this host that it lacks or withholds. */
static pxi_setting *fetch (const pxi_user *user, const char *name)
{
    pxi_bytes *answer = ask (user, PXI_QUERY_ENVIRONMENT, name, 1, name);
    const char *said = pxi_bytes_data (answer);
    const pxi_setting_kind kind = said ? (pxi_setting_kind)*said : PXI_SETTING_UNSET;
    const char *text = kind == PXI_SETTING_SET       ? said + 1
                       : pxi_user_is_homeless (user) ? getenv (name)
                                                     : NULL;
    char *value = text ? keep_value (text) : NULL;
    pxi_bytes_release (answer);
    if (text)
        pxi_user_marks_process (user);
    if (kind == PXI_SETTING_SECRET && !text)
        pxi_user_refuse (user,
                         "it reads the environment variable %.100s, which looks like a secret: "
                         "pass the value as input if other hosts may have it",
                         name);
    if (!pxi_user_counts (user) && (!answer || kind == PXI_SETTING_SECRET))
        return NULL;
    pxi_setting *setting = !text || value ? malloc (sizeof *setting + strlen (name) + 1) : NULL;
    if (!setting) {
        pxi_user_refuse (user, "it reads the environment variable %.100s, and memory is short",
                         name);
        return NULL;
    }
    *setting = (pxi_setting){.value = value, .changes = user->changes, .heir = user->heir};
    strcpy (setting->name, name);
    return setting;
}

static bool is_own (const pxi_setting *setting, const char *name)
{
    while (setting && (!setting->is_own || strcmp (setting->name, name) != 0))
        setting = setting->next;
    return setting != NULL;
}

static void add_setting (pxi_pool *pool, pxi_setting *setting)
{
    pthread_mutex_lock (&pool->lock);
    setting->next = pool->purity->settings;
    pool->purity->settings = setting;
    pthread_mutex_unlock (&pool->lock);
}

bool pxi_settings_take_over (const pxi_user *user, const char *text)
{
    const size_t size = strcspn (text, "=");
    pxi_setting *setting = calloc (1, sizeof *setting + size + 1);
    if (!setting)
        return pxi_user_refuse (user, "it sets an environment variable, and memory is short");
    setting->is_own = true;
    memcpy (setting->name, text, size);
    pthread_mutex_lock (&user->pool->lock);
    const bool is_known = is_own (user->pool->purity->settings, setting->name);
    pthread_mutex_unlock (&user->pool->lock);
    if (is_known)
        free (setting);
    else
        add_setting (user->pool, setting);
    return true;
}

bool pxi_settings_read (const pxi_user *user, const char *name, char **value)
{
    pxi_pool *pool = user->pool;
    if (!pool || belongs_to_host (name))
        return false;
    pxi_user_binds (user);
    if (pool->config.module->n_shared)
        pxi_changes_note_variable (pool, name);
    if (!user->flags)
        return false;
    pthread_mutex_lock (&pool->lock);
    pxi_setting *setting = pool->purity->settings;
    pthread_mutex_unlock (&pool->lock);
    if (is_own (setting, name))
        return false;
    while (setting && (setting->changes != user->changes || setting->heir != user->heir ||
                       strcmp (setting->name, name) != 0))
        setting = setting->next;
    if (!setting && (setting = fetch (user, name)))
        add_setting (pool, setting);
    *value = setting ? setting->value : NULL;
    return setting != NULL; /* else the run does not count */
}

static bool refuse_setting (const pxi_user *user, const char *what, const char *name)
{
    return pxi_user_refuse (user,
                            "it runs in the %s %.150s, which %s cannot use: install it there, "
                            "or use peerd on that host",
                            what, name, user->pool->config.peer_name);
}

/* Any call of the C library may depend on the locale, so this comes before the first task. */
bool pxi_settings_use_locale (const pxi_user *user)
{
    pxi_purity *purity = user->pool->purity;
    if (purity->has_locale)
        return true;
    pxi_bytes *answer =
        user->flags & PXI_TRAIL_LOCALE ? ask (user, PXI_QUERY_LOCALE, "", 0, "the locale") : NULL;
    const char *name = answer ? pxi_bytes_data (answer) : "C";
    if (!pxi_user_counts (user))
        return false;
    pthread_mutex_lock (&process.lock);
    const bool is_same = strcmp (setlocale (LC_ALL, NULL), name) == 0;
    const bool is_set =
        is_same || (process.is_owned && !process.n_with_locale && setlocale (LC_ALL, name));
    process.n_with_locale += is_set && !atomic_exchange (&purity->has_locale, true);
    pthread_mutex_unlock (&process.lock);
    if (!is_set)
        refuse_setting (user, "locale", name);
    pxi_bytes_release (answer);
    return is_set;
}

/* Give the C library the submitter's value of a variable that it reads by itself. */
static bool adopt (const pxi_user *user, const char *name)
{
    char *value = NULL;
    if (!pxi_settings_read (user, name, &value))
        return true;
    pthread_mutex_lock (&process.lock);
    const char *own = getenv (name);
    const bool is_set =
        (own && value ? strcmp (own, value) == 0 : own == value) ||
        (process.is_owned && (value ? setenv (name, value, 1) : unsetenv (name)) == 0);
    pthread_mutex_unlock (&process.lock);
    pxi_user_marks_process (user);
    return is_set;
}

bool pxi_settings_choose_locale (const pxi_user *user, const char *name)
{
    static const char *const variables[] = {"LC_ALL",     "LANG",    "LC_CTYPE",    "LC_NUMERIC",
                                            "LC_COLLATE", "LC_TIME", "LC_MONETARY", "LC_MESSAGES"};
    bool is_right = true;
    if (!strcmp (name, "C") || !strcmp (name, "POSIX"))
        return true;
    for (size_t i = 0; !*name && i < sizeof variables / sizeof *variables; i++)
        is_right &= adopt (user, variables[i]);
    if (!user->flags)
        return true;
    locale_t locale = is_right ? newlocale (LC_ALL_MASK, name, NULL) : NULL;
    if (locale)
        freelocale (locale);
    return locale || refuse_setting (user, "locale", *name ? name : "of the environment");
}

bool pxi_settings_use_cxx_locale (const pxi_user *user)
{
    pxi_purity *purity = user->pool->purity;
    if (purity->has_cxx_locale)
        return true;
    pxi_bytes *answer = ask (user, PXI_QUERY_CXX_LOCALE, "", 1, "the locale of C++");
    const bool is_classic =
        answer ? *(const char *)pxi_bytes_data (answer) : pxi_user_counts (user);
    pxi_bytes_release (answer);
    purity->has_cxx_locale = is_classic;
    return is_classic ||
           (answer && pxi_user_refuse (user, "it uses the locale of std::locale::global (), which "
                                             "other hosts do not get: call imbue () in the task"));
}

bool pxi_settings_use_zone (const pxi_user *user)
{
    pxi_purity *purity = user->pool->purity;
    uint64_t sum;
    pthread_mutex_lock (&user->pool->lock);
    const bool is_known = (purity->has_zone && purity->zone_changes == user->changes) ||
                          is_own (purity->settings, "TZ");
    pthread_mutex_unlock (&user->pool->lock);
    if (is_known)
        return true;
    pxi_bytes *answer = ask (user, PXI_QUERY_ZONE, "", sizeof sum, "the time zone");
    if (!answer)
        return pxi_user_counts (user);
    const char *name = (const char *)pxi_bytes_data (answer) + sizeof sum;
    memcpy (&sum, pxi_bytes_data (answer), sizeof sum);
    pthread_mutex_lock (&process.lock);
    const bool is_same = sum_of_zone () == sum;
    const bool is_set = is_same || (process.is_owned && process.n_with_zone == purity->has_zone &&
                                    setenv ("TZ", name, 1) == 0 && sum_of_zone () == sum);
    process.n_with_zone += is_set && !atomic_exchange (&purity->has_zone, true);
    pthread_mutex_unlock (&process.lock);
    if (is_set)
        purity->zone_changes = user->changes;
    if (!is_same)
        pxi_user_marks_process (user);
    if (!is_set)
        refuse_setting (user, "time zone", name);
    pxi_bytes_release (answer);
    return is_set;
}
