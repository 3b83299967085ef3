/* Profiles on disk: where they are, how they are named, and how a directory of them is read. */
#include "store/profile.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/error.h"
#include "base/file.h"
#include "base/text.h"

static px_err fail_system (const char *path, char *why)
{
    return pxi_fail (PX_ESYSTEM, why, "%s: %s", path, strerror (errno));
}

px_err pxi_profile_read (const char *path, pxi_profile *profile, char why[PX_WHY_SIZE])
{
    char reason[PX_WHY_SIZE] = "";
    pxi_text text;
    px_err err = pxi_text_read (path, PXI_PROFILE_SIZE_MAX, &text, reason);
    if (err == PX_OK && !text.size)
        err = pxi_fail (
            PX_ECONFIG, reason,
            "is empty, so it is not a tuning profile: delete it, and tune the program again");
    if (err == PX_OK)
        err = pxi_profile_parse (text.bytes, text.size, profile, reason);
    if (err != PX_OK)
        pxi_fail (err, why, "%s: %s", path, reason);
    pxi_text_free (&text);
    return err;
}

px_err pxi_profile_write (const char *path, const pxi_profile *profile, char why[PX_WHY_SIZE])
{
    char *text = malloc (PXI_PROFILE_SIZE_MAX);
    size_t size = text ? pxi_profile_print (profile, text, PXI_PROFILE_SIZE_MAX) : 0;
    if (!text)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    px_err err = PX_OK;
    if (size >= PXI_PROFILE_SIZE_MAX)
        err = pxi_fail (PX_EINVAL, why, "%s: too long", path);
    else if (!pxi_file_put (path, text, size, PXI_FILE_SYNCED))
        err = fail_system (path, why);
    free (text);
    return err;
}

static int is_profile (const struct dirent *entry)
{
    const char *dot = strrchr (entry->d_name, '.');
    return dot && dot != entry->d_name && !strcmp (dot, ".zpl");
}

/* Report an error to `skip`, if there is one, and then forget it. */
static px_err pass_over (px_err err, pxi_profile_say_fn *skip, void *context, const char *why)
{
    if (err == PX_OK || !skip)
        return err;
    skip (context, PX_LOG_WARNING, why);
    return PX_OK;
}

static px_err add_file (pxi_profiles *profiles, const char *directory, const char *name, char *why)
{
    pxi_profile_file *file = &profiles->files[profiles->n];
    if (snprintf (file->path, sizeof file->path, "%s%s%s", directory, *directory ? "/" : "",
                  name) >= (int)sizeof file->path)
        return pxi_fail (PX_ESYSTEM, why, "%s: %s", name, strerror (ENAMETOOLONG));
    px_err err = pxi_profile_read (file->path, &file->profile, why);
    profiles->n += err == PX_OK;
    return err;
}

static px_err make_room (pxi_profiles *profiles, const char *path, int n, char *why)
{
    if (n > PXI_PROFILES_MAX)
        return pxi_fail (PX_EFULL, why,
                         "%s: has too many tuning profiles: the limit is %d; delete those that you "
                         "no longer need",
                         path, PXI_PROFILES_MAX);
    profiles->files = n ? malloc ((size_t)n * sizeof *profiles->files) : NULL;
    return n && !profiles->files ? pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM)) : PX_OK;
}

/* Read the files whose names begin with `prefix`, in the order of their names. */
static px_err load_directory (const char *path, const char *prefix, pxi_profile_say_fn *skip,
                              void *context, pxi_profiles *profiles, char *why)
{
    struct dirent **entries;
    const int n_all = scandir (path, &entries, is_profile, alphasort);
    int n = 0;
    if (n_all < 0)
        return errno == ENOENT ? PX_OK : pass_over (fail_system (path, why), skip, context, why);
    for (int i = 0; i < n_all; i++) {
        if (strncmp (entries[i]->d_name, prefix, strlen (prefix)) == 0)
            entries[n++] = entries[i];
        else
            free (entries[i]);
    }
    px_err err = make_room (profiles, path, n, why);
    for (int i = 0; i < n; i++) {
        if (err == PX_OK)
            err =
                pass_over (add_file (profiles, path, entries[i]->d_name, why), skip, context, why);
        free (entries[i]);
    }
    free (entries);
    return pass_over (err, skip, context, why);
}

px_err pxi_profiles_load (const char *path, pxi_profile_say_fn *skip, void *context,
                          pxi_profiles *profiles, char why[PX_WHY_SIZE])
{
    struct stat status;
    *profiles = (pxi_profiles){.is_file = stat (path, &status) == 0 && S_ISREG (status.st_mode)};
    if (!profiles->is_file)
        return load_directory (path, "", skip, context, profiles, why);
    px_err err = make_room (profiles, path, 1, why);
    return pass_over (err == PX_OK ? add_file (profiles, "", path, why) : err, skip, context, why);
}

void pxi_profiles_load_named (const char *directory, const char *module, pxi_profile_say_fn *skip,
                              void *context, pxi_profiles *profiles)
{
    char why[PX_WHY_SIZE];
    *profiles = (pxi_profiles){.n = 0};
    if (access (directory, F_OK) == 0)
        load_directory (directory, module, skip, context, profiles, why);
}

bool pxi_profiles_directory (char path[PXI_PROFILE_PATH_MAX])
{
    const char *data = getenv ("XDG_DATA_HOME"), *home = getenv ("HOME");
    const bool has_data = data && *data == '/'; /* the XDG specification ignores a relative path */
    return (has_data || (home && *home)) &&
           snprintf (path, PXI_PROFILE_PATH_MAX, "%s%s/peerexec/profiles", has_data ? data : home,
                     has_data ? "" : "/.local/share") < PXI_PROFILE_PATH_MAX;
}

/* The name leaves out the measured speeds and round trips, which differ from run to run. */
bool pxi_profile_name (const char *directory, const pxi_profile *profile,
                       char path[PXI_PROFILE_PATH_MAX])
{
    char hex[PXI_DIGEST_HEX_SIZE];
    pxi_digest digest;
    const uint64_t cluster[] = {profile->cluster.slots_here, profile->cluster.hosts,
                                pxi_fingerprint_peers (&profile->cluster),
                                pxi_fingerprint_slots (&profile->cluster)};
    pxi_digest_bytes (cluster, sizeof cluster, &digest);
    pxi_digest_hex (&digest, hex);
    return snprintf (path, PXI_PROFILE_PATH_MAX, "%s/%s-%.8s.zpl", directory,
                     strchr (profile->task, '*') ? profile->module : profile->task,
                     hex) < PXI_PROFILE_PATH_MAX;
}

void pxi_profile_date (pxi_profile *profile, uint64_t unix_ns)
{
    const time_t seconds = (time_t)(unix_ns / 1000000000);
    struct tm parts;
    strftime (profile->date, sizeof profile->date, "%Y-%m-%dT%H:%M:%SZ",
              gmtime_r (&seconds, &parts));
}

bool pxi_profile_is_tuned (const pxi_profile *profile)
{
    for (uint32_t i = 0; i < profile->n_points; i++) {
        if (profile->points[i].number != profile->points[i].standard)
            return true;
    }
    return false;
}

const pxi_profile_point *pxi_profile_point_of (const pxi_profile *profile, const char *name)
{
    for (uint32_t i = 0; profile && i < profile->n_points; i++) {
        if (!strcmp (profile->points[i].name, name))
            return &profile->points[i];
    }
    return NULL;
}
