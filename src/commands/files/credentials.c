/* Finds credentials in the text of a settings file. This is a guess. If it is too cautious, a command runs locally. */
#include <ctype.h>
#include <fnmatch.h>
#include <string.h>

#include "base/secrets.h"
#include "commands/files/rules.h"
#include "commands/template/shell.h"

static bool matches (const char *const *patterns, const char *word)
{
    while (*patterns && fnmatch (*patterns, word, FNM_CASEFOLD) != 0)
        patterns++;
    return *patterns != NULL;
}

/* Over HTTP, a token may stand in place of the user's name. */
static bool has_secret_url (const char *line)
{
    for (const char *url = line; (url = strstr (url, "://"));) {
        size_t user = strcspn (url += 3, "@/");
        if (url[user] == '@' && (memchr (url, ':', user) || strcasestr (line, "http")))
            return true;
    }
    return false;
}

bool credentials_are_in_git_line (const char *line)
{
    return has_secret_url (line) ||
           (strchr (line, '=') && !strchr (line, '[') &&
            (strcasestr (line, "extraheader") || strcasestr (line, "password") ||
             strcasestr (line, "smtppass") || strcasestr (line, "token =") ||
             strcasestr (line, "token=") || strcasestr (line, "secret =")));
}

/* conda has the token of a channel in its URL. */
static bool has_token_url (const char *line)
{
    const char *url = strstr (line, "://"), *token = url ? strstr (url, "/t/") : NULL;
    return token && strcspn (token + 3, "0123456789") < strcspn (token + 3, "/ ");
}

/* Some services give their tokens a prefix, so that scanners find them. */
static bool has_known_token (const char *line)
{
    static const char *const prefixes[] = {"ghp_",   "gho_", "ghs_", "ghu_",  "github_pat_",
                                           "glpat-", "hf_",  "npm_", "pypi-", "xoxb-",
                                           "xoxp-",  "sk-",  "AKIA", NULL};
    enum { RANDOM_MIN = 16 };
    for (const char *const *prefix = prefixes; *prefix; prefix++) {
        for (const char *at = line; (at = strstr (at, *prefix)); at++) {
            size_t n = 0;
            while (isalnum ((unsigned char)at[strlen (*prefix) + n]))
                n++;
            if (n >= RANDOM_MIN && (at == line || !isalnum ((unsigned char)at[-1])))
                return true;
        }
    }
    return strstr (line, "PRIVATE KEY-----") || strcasestr (line, "Authorization:");
}

/* `sign` is the =, : or > between a key and its value. */
static bool is_secret_setting (const char *line, const char *sign)
{
    static const char *const secret[] = {"*APIKEY",   "*ACCESSKEY",   "*PRIVATEKEY",
                                         "*SMTPPASS", "*EXTRAHEADER", NULL};
    static const char *const harmless[] = {"*_ID",    "*_IDS",      "*FILE",  "*PATH",
                                           "*HELPER", "*PROVIDER*", "*STORE", NULL};
    static const char *const empty[] = {"true", "false", "yes", "no", "none", "null", NULL};
    char key[64], word[8] = "";
    const char *end = sign, *value = sign + 1 + strspn (sign + 1, " \t\"'");
    while (end > line && strchr (" \t\"']", end[-1]))
        end--;
    size_t size = 0;
    while (size < sizeof key - 1 && end - size > line &&
           strchr (SHELL_NAME "-.", *(end - size - 1)))
        size++;
    for (size_t i = 0; i < size; i++)
        key[i] = strchr ("-.", (end - size)[i]) ? '_' : (end - size)[i];
    key[size] = '\0';
    if (strspn (value, SHELL_NAME) < sizeof word)
        memcpy (word, value, strspn (value, SHELL_NAME));
    bool is_json_number = *end == '"' && isdigit ((unsigned char)sign[1 + strspn (sign + 1, " ")]);
    bool is_version = fnmatch ("[0-9].[0-9]*", value, 0) == 0;
    bool is_end_tag = end - size > line && *(end - size - 1) == '/' && *sign == '>';
    /* Names such as git's signingkey only identify a key. */
    bool is_other_key =
        size >= 3 && !strcasecmp (key + size - 3, "key") && (size == 3 || key[size - 4] != '_');
    if (!size || strchr ("<[{,^~", *value) || is_version || !strncmp (value, "${", 2) ||
        is_json_number || is_end_tag || matches (empty, word) || matches (harmless, key))
        return false;
    return matches (secret, key) || (!is_other_key && pxi_variable_is_secret (key));
}

bool credentials_are_in_line (const char *line)
{
    for (const char *sign = line; (sign = strpbrk (sign, "=:>")); sign++) {
        if (is_secret_setting (line, sign))
            return true;
    }
    return has_secret_url (line) || has_token_url (line) || has_known_token (line);
}

/* ---- settings of the default list ------------------------------------------------------------- */

/* Nobody has asked to export these files, and many are programs with an unknown syntax. So a hint is enough. */

static int class_of (char c)
{
    return c >= '0' && c <= '9' ? '0' : c >= 'a' && c <= 'z' ? 'a' : c >= 'A' && c <= 'Z' ? 'A' : 0;
}

/* Return true if a new word or number begins at at[1], as in apiKey or utf8. */
static bool is_boundary (const char *at)
{
    int before = class_of (at[0]), after = class_of (at[1]);
    return before && after && before != after && !(before == 'A' && after == 'a');
}

static bool looks_random (const char *name, size_t size)
{
    size_t n_boundaries = 0, n_digits = 0;
    for (size_t i = 0; i < size; i++) {
        n_boundaries += is_boundary (name + i);
        n_digits += class_of (name[i]) == '0';
    }
    return size >= 16 && (n_boundaries * 4 > size || (n_boundaries && n_digits >= 10));
}

/* Short words have other meanings too, so they count only in a name that gets a value. */
static bool names_secret (const char *name, size_t size)
{
    static const char *const clear[] = {
        "*secret*", "*passw*", "*passphrase*",  "*token",    "*token[!i]*", "credential*",
        "*apikey*", "bearer",  "authenticate*", "authoriz*", NULL};
    static const char *const vague[] = {"key", "pass", "pw",     "pwd",   "auth", "oauth",
                                        "pat", "jwt",  "cookie", "login", NULL};
    const char *next = name + size + strspn (name + size, " \t\"']");
    bool gets_value = (*next && strchr ("=:<>(,", *next)) || (*name == '-' && *next);
    char word[32];
    for (size_t i = 0, n = 0; i < size; i++) {
        if (class_of (name[i]) && n < sizeof word - 1)
            word[n++] = name[i];
        if (class_of (name[i + 1]) && !is_boundary (name + i))
            continue;
        word[n] = '\0';
        n = 0;
        if (matches (clear, word) || (gets_value && matches (vague, word)))
            return true;
    }
    return false;
}

bool credentials_may_be_in_settings (const char *line)
{
    /* These lines say where a secret is, or name a public key or a check of clang-tidy. */
    static const char *const harmless[] = {
        "\\[credential*]", "helper*=*",   "credentialStore*", "*credential-provider*",
        "signingkey*=*",   "<*>${*}</*>", "-*key:*-*.*",      NULL};
    line += strspn (line, " \t");
    if (credentials_are_in_line (line))
        return true;
    if (matches (harmless, line))
        return false;
    /* Comments have prose and links, and a single word is a pattern, as in .gitignore. */
    const char *comment = strchr ("#;%", *line) ? line : strstr (line, " # ");
    bool is_pattern = !strpbrk (line, " \t=:>(\"'");
    for (const char *at = line; *at;) {
        size_t size = strspn (at, SHELL_NAME "-+");
        bool is_comment = comment && at >= comment;
        bool has_password = size && at[size] == ':' && class_of (at[size + 1]) &&
                            at[size + strcspn (at + size, "@/ \t")] == '@';
        if (has_password || (looks_random (at, size) && !(is_comment && strstr (comment, "://"))) ||
            (!is_comment && !is_pattern && names_secret (at, size)))
            return true;
        at += size ? size : 1;
    }
    return false;
}
