/* Turns the options -a and the separators ::: and :::: of a command line into sources and their groups. */
#include "commands/input/state.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

typedef struct separator {
    const char *text;
    bool files, linked;
} separator;

/* Return NULL if the word is no separator. */
static const separator *separator_of (const char *word)
{
    static const separator all[] = {
        {":::", false, false}, {":::+", false, true}, {"::::", true, false}, {"::::+", true, true}};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        if (!strcmp (word, all[i].text))
            return &all[i];
    }
    return NULL;
}

size_t sources_n_command (const char *const *words)
{
    size_t n = 0;
    while (words[n] && !separator_of (words[n]))
        n++;
    return n;
}

static source *add_source (sources *all, bool linked, char *why)
{
    if (all->n_sources == SOURCES_MAX) {
        inputs_fail (
            why,
            "there are more than %d input sources (lists after :::, and files): combine some of "
            "them",
            SOURCES_MAX);
        return NULL;
    }
    source *added = &all->sources[all->n_sources++];
    added->csv = all->plan.csv;
    if ((!linked && !all->plan.link) || !all->n_groups)
        all->groups[all->n_groups++].sources = added;
    all->groups[all->n_groups - 1].n_sources++;
    return added;
}

static bool add_file (sources *all, const char *name, bool linked, char *why)
{
    bool standard = !strcmp (name, "-");
    for (size_t i = 0; standard && i < all->n_sources; i++) {
        if (all->sources[i].file == stdin)
            return inputs_fail (why, "standard input can be only one of the sources");
    }
    source *added = add_source (all, linked, why);
    if (!added)
        return false;
    added->name = standard ? "standard input" : name;
    added->file = standard ? stdin : fopen (name, "re");
    added->start = standard ? lseek (STDIN_FILENO, 0, SEEK_CUR) : 0;
    return added->file || inputs_fail (why, "%s: %s", name, strerror (errno));
}

bool arguments_add_sources (sources *all, const sources_plan *plan, char *why)
{
    const char *const *word = plan->words + sources_n_command (plan->words);
    for (size_t i = 0; i < plan->n_files; i++) {
        if (!add_file (all, plan->files[i], false, why))
            return false;
    }
    while (*word) {
        const separator *kind = separator_of (*word++);
        size_t n = sources_n_command (word);
        source *added = kind->files ? NULL : add_source (all, kind->linked, why);
        if (!kind->files && !added)
            return false;
        if (added) {
            added->words = word;
            added->n_words = n;
        }
        if (kind->files && !n)
            return inputs_fail (why, "%s: expected a file name after it", kind->text);
        for (size_t i = 0; kind->files && i < n; i++) {
            if (!add_file (all, word[i], kind->linked, why))
                return false;
        }
        word += n;
    }
    return all->n_sources || add_file (all, "-", false, why);
}
