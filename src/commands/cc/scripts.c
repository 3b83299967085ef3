#include "commands/cc/scripts.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "commands/cc/recipe.h"
#include "commands/policy/describe.h"
#include "commands/host/programs.h"
#include "commands/host/variables.h"
#include "commands/template/shell.h"

enum { SCRIPT_SIZE_MAX = 1 << 16 /* bytes that are examined */ };

typedef struct script {
    const char *name;     /* as the command spells it */
    const char *launcher; /* the program that it is passed to, such as bash; "" = it is executed */
    char path[PATH_MAX];
    char bytes[SCRIPT_SIZE_MAX];
} script;

static const char *base_name (const char *path)
{
    const char *slash = strrchr (path, '/');
    return slash ? slash + 1 : path;
}

static bool is_shell (const char *program)
{
    return fnmatch ("?(a|ba|da|k|z)sh?(\r)", base_name (program), FNM_EXTMATCH) == 0;
}

/* Return true for a program that executes its argument, and does not read it. */
static bool executes (const char *launcher)
{
    return fnmatch ("?(env|exec|nice|nohup|time)", base_name (launcher), FNM_EXTMATCH) == 0;
}

/* False: it is no text file. */
static bool read_script (script *to)
{
    struct stat status;
    if (!executes (to->launcher) && strlen (to->name) < sizeof to->path)
        strcpy (to->path, to->name);
    else if (!program_find (&(program_search){environ, ""}, to->name, to->path))
        return false;
    if (stat (to->path, &status) != 0 || !S_ISREG (status.st_mode))
        return false;
    const int fd = open (to->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    const ssize_t size = pxi_file_read (fd, to->bytes, sizeof to->bytes - 1);
    pxi_descriptor_close (fd);
    to->bytes[size > 0 ? size : 0] = '\0';
    return size > 0 && strlen (to->bytes) == (size_t)size;
}

/* Go on to the next script among `programs`. At first, found->name is NULL. False: there is none. */
static bool next_script (const text *programs, script *found)
{
    while (programs->size) {
        const char *before = found->name;
        found->name = before ? before + strlen (before) + 1 : programs->bytes;
        found->launcher = before && describe_is_launcher (base_name (before)) ? before : "";
        if (found->name >= programs->bytes + programs->size)
            break;
        if (read_script (found))
            return true;
    }
    return false;
}

/* Python, Perl and R accept CRLF. The kernel does not, in the name of an interpreter, and neither do shells. */
static bool has_harmful_line_ends (const script *of)
{
    char interpreter[PROGRAM_LINE_SIZE];
    const char *end = strchr (of->bytes, '\n');
    if (!end || end == of->bytes || end[-1] != '\r')
        return false;
    if (!executes (of->launcher))
        return is_shell (of->launcher);
    return !program_interpreter (of->path, interpreter) || strchr (interpreter, '\r') ||
           is_shell (interpreter);
}

char *scripts_warn_of_line_ends (const char *command, table *reported)
{
    text programs = {0}, warning = {0};
    script *found = calloc (1, sizeof *found);
    recipe_list_programs (command, &programs);
    while (found && !programs.failed && !warning.size && next_script (&programs, found)) {
        if (!has_harmful_line_ends (found) || table_find (reported, found->path))
            continue;
        table_get (reported, found->path, 1);
        shell_show (&warning, found->name);
        text_put (&warning, " has Windows line ends (CRLF), so a carriage return becomes part of "
                            "the last word of each line. To convert it, run: sed -i 's/\\r$//' ");
        shell_show (&warning, found->path);
    }
    free (found);
    free (programs.bytes);
    return warning.size ? text_end (&warning) : NULL;
}

static bool has_name (const char *bytes, const char *name, size_t size)
{
    for (const char *at = bytes; *(at += strcspn (at, SHELL_NAME)); at += strspn (at, SHELL_NAME)) {
        if (strspn (at, SHELL_NAME) == size && !strncmp (at, name, size))
            return true;
    }
    return false;
}

static void add_withheld (const char *bytes, char *const *sent, text *to)
{
    for (char **variable = environ; *variable; variable++) {
        const size_t size = strcspn (*variable, "=");
        if (!variable_is_of_batch_system (*variable) || variable_describes_job (*variable) ||
            variables_get (sent, *variable, size) || !has_name (bytes, *variable, size) ||
            (to->size && has_name (to->bytes, *variable, size)))
            continue;
        text_put (to, to->size ? " " : "");
        text_add (to, *variable, size);
    }
}

/* The command itself may be a script, as with python3 -c. */
void scripts_list_withheld (const char *command, char *const *sent, text *to)
{
    text programs = {0};
    script *found = calloc (1, sizeof *found);
    add_withheld (command, sent, to);
    recipe_list_programs (command, &programs);
    while (found && !programs.failed && next_script (&programs, found))
        add_withheld (found->bytes, sent, to);
    free (found);
    free (programs.bytes);
}
