/* A pool of accounts, like the build users of Nix. The first one loads programs to find their tasks, and the second one
 * runs kernels. Each of the others belongs to one user until it is the least recently used one and another user comes.
 *
 * An account gets a new home directory with each user, and px_exec then removes the former one. Its name is random, so
 * that the former user cannot have prepared it. Symbolic links in the cache directory keep the assignments, so users
 * still find their cached files after a restart. */
#include "agent/process/accounts.h"

#include <errno.h>
#include <grp.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/jobs.h"
#include "agent/process/processes.h"
#include "agent/state.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/print.h"
#include "store/cache.h"

enum {
    FOR_PROGRAMS,
    FOR_DEVICES,
    FIRST_FOR_USERS,
    ACCOUNTS_MAX = 256,
    GROUP_SIZE = 1 << 16,
    DIGITS = 16
};
#define UNNAMED ':' /* begins the user of a job that names none; no login has it */

typedef struct pxi_accounts {
    pxi_cache cache; /* if it has no directory, each job's temporary directory is its home */
    uint32_t n;
    pxi_unix_account all[ACCOUNTS_MAX];
} pxi_accounts;

static void restore (const pxi_accounts *accounts, pxi_unix_account *account)
{
    char path[PATH_MAX], text[DIGITS + PX_USER_SIZE] = "";
    pxi_cache_path (&accounts->cache, account->login, path);
    if (readlink (path, text, sizeof text - 1) <= DIGITS)
        return;
    strcpy (account->user, text + DIGITS);
    text[DIGITS] = '\0';
    account->home = strtoull (text, NULL, 16);
}

/* A stale link would give the account back to its former user, so it is removed first. */
static void assign (const pxi_accounts *accounts, pxi_unix_account *account, const char *user)
{
    char path[PATH_MAX], text[DIGITS + PX_USER_SIZE];
    pxi_format (account->user, sizeof account->user, "%s", user);
    account->home = pxi_system_seed ();
    if (!accounts->cache.folder[0])
        return;
    pxi_cache_path (&accounts->cache, account->login, path);
    pxi_format (text, sizeof text, "%016" PRIx64 "%s", account->home, user);
    if ((unlink (path) != 0 && errno != ENOENT) || symlink (text, path) != 0)
        return; /* after a restart, the user gets a new home */
}

void pxi_accounts_open_homes (pxi_agent *agent)
{
    char path[PATH_MAX];
    pxi_accounts *accounts = agent->accounts;
    if (!accounts || accounts->cache.folder[0] ||
        pxi_cache_open (&accounts->cache, PXI_CACHE_ACCOUNTS, NULL) != PX_OK)
        return;
    pxi_cache_path (&accounts->cache, ".homes", path);
    mkdir (path, 0);
    chmod (path, S_ISVTX | 0733); /* accounts create their own, and cannot list the others */
    for (uint32_t i = FIRST_FOR_USERS; i < accounts->n; i++) {
        if (accounts->all[i].user[0])
            return; /* the saved assignments would contradict those made meanwhile */
    }
    for (uint32_t i = FIRST_FOR_USERS; i < accounts->n; i++)
        restore (accounts, &accounts->all[i]);
}

px_err pxi_accounts_open (pxi_agent *agent, char *why)
{
    struct group entry, *found = NULL;
    const char *name = agent->config.task_group;
    if (!name)
        return PX_OK;
    pxi_accounts *accounts = agent->accounts = calloc (1, sizeof *accounts);
    char *buffer = accounts ? malloc (GROUP_SIZE) : NULL;
    if (!buffer)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    getgrnam_r (name, &entry, buffer, GROUP_SIZE, &found);
    for (char **member = found ? entry.gr_mem : NULL;
         member && *member && accounts->n < ACCOUNTS_MAX; member++)
        pxi_format (accounts->all[accounts->n++].login, PX_USER_SIZE, "%s", *member);
    free (buffer);
    if (!found)
        return pxi_fail (PX_EINVAL, why,
                         "there is no group '%.64s' on this host: create it, with the accounts "
                         "that run tasks as its members",
                         name);
    if (accounts->n <= FIRST_FOR_USERS)
        return pxi_fail (PX_EINVAL, why,
                         "the group '%.64s' has too few members (%u): it needs one account for "
                         "each user who may run tasks at the same time, plus two more",
                         name, accounts->n);
    pxi_accounts_open_homes (agent);
    return PX_OK;
}

const char *pxi_accounts_for_programs (const pxi_agent *agent)
{
    return agent->accounts ? agent->accounts->all[FOR_PROGRAMS].login : agent->config.task_user;
}

const char *pxi_accounts_for_devices (const pxi_agent *agent)
{
    return agent->accounts ? agent->accounts->all[FOR_DEVICES].login : agent->config.task_user;
}

static bool has_processes (const pxi_agent *agent, const pxi_unix_account *account)
{
    return PXI_LIST_FIND (const pxi_agent_process, at, in_agent, &agent->all_processes,
                          at->account == account);
}

bool pxi_accounts_have_spare (const pxi_agent *agent)
{
    for (uint32_t i = FIRST_FOR_USERS; i < agent->accounts->n; i++) {
        if (!has_processes (agent, &agent->accounts->all[i]))
            return true;
    }
    return false;
}

/* Return the order in which accounts are given to another user. */
static uint64_t worth (const pxi_unix_account *account)
{
    return !account->user[0] ? 0 : account->user[0] == UNNAMED ? 1 : 2 + account->used_ns;
}

/* A job that names no user, as some stored ones do, has its submitting process as the user. */
const pxi_unix_account *pxi_accounts_for_job (pxi_agent *agent, const pxi_agent_job *job, char *why)
{
    char user[PX_USER_SIZE];
    pxi_accounts *accounts = agent->accounts;
    pxi_unix_account *found = NULL, *least = NULL;
    if (job->user[0])
        strcpy (user, job->user);
    else
        pxi_format (user, sizeof user, "%c%016" PRIx64, UNNAMED, job->id.origin);
    for (pxi_unix_account *at = accounts->all + FIRST_FOR_USERS;
         !found && at < accounts->all + accounts->n; at++) {
        if (strcmp (at->user, user) == 0)
            found = at;
        else if ((!least || worth (at) < worth (least)) && !has_processes (agent, at))
            least = at;
    }
    if (!found && !least) {
        pxi_fail (PX_EFULL, why,
                  "all accounts of the group '%s' are in use by other users: add members to it",
                  agent->config.task_group);
        return NULL;
    }
    if (!found)
        assign (accounts, found = least, user);
    found->used_ns = pxi_clock_ns ();
    return found;
}

void pxi_accounts_home (const pxi_agent *agent, const pxi_unix_account *account,
                        char path[PATH_MAX])
{
    char name[32];
    pxi_format (name, sizeof name, ".homes/%016" PRIx64, account->home);
    if (agent->accounts->cache.folder[0])
        pxi_cache_path (&agent->accounts->cache, name, path);
    else
        path[0] = '\0';
}
