/* The facts are measured once, when the peer opens. Only the number of devices changes, so its line is the last one. */
#include "agent/monitor/facts.h"

#include <gnu/libc-version.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "agent/config.h"
#include "base/capacity.h"
#include "base/cgroup.h"
#include "base/prng.h"
#include "core/need.h"

enum { NUMBER_SIZE = 12 };

/* Return the bytes that all tasks of a job may use here. */
static uint64_t memory_bytes (const pxi_agent_config *config)
{
    uint64_t bytes = pxi_capacity_memory_bytes ();
    uint64_t job_bytes = pxi_limits_of (config).job_memory_mib << 20;
    return job_bytes && job_bytes < bytes ? job_bytes : bytes;
}

/* Write what the first processor can do. */
static void put_features (FILE *to)
{
    char *line = NULL;
    size_t size = 0;
    bool found = false;
    FILE *file = fopen ("/proc/cpuinfo", "re");
    while (file && !found && getline (&line, &size, file) > 0) {
        char *words = strchr (line, ':');
        found = words && (strncmp (line, "flags", 5) == 0 ||
                          strncmp (line, "Features", 8) == 0); /* x86, ARM */
        if (found)
            fprintf (to, "%.*s", (int)strcspn (words + 1, "\n"), words + 1);
    }
    free (line);
    if (file)
        fclose (file);
}

/* Read "NAME=value", with or without quotes. */
static void read_release (const char *name, char value[64])
{
    char line[256];
    size_t size = strlen (name);
    FILE *file = fopen ("/etc/os-release", "re");
    value[0] = 0;
    while (file && !value[0] && fgets (line, sizeof line, file)) {
        const char *at = line + size + (line[size] == '"');
        if (strncmp (line, name, size) == 0)
            snprintf (value, 64, "%.*s", (int)strcspn (at, "\"\n "), at);
    }
    if (file)
        fclose (file);
}

static void put_system (FILE *to)
{
    char id[64], version[64];
    read_release ("ID=", id);
    read_release ("VERSION_ID=", version);
    fputs ("os=linux", to);
    if (id[0])
        fprintf (to, " %s", id);
    if (id[0] && version[0])
        fprintf (to, " %s-%s", id, version);
    fputc ('\n', to);
}

static bool has_same_name (const char *a, const char *b)
{
    size_t size = strcspn (a, "=");
    return strcspn (b, "=") == size && strncasecmp (a, b, size) == 0;
}

/* Write the attributes. One that is given twice has both values, in one line. */
static void put_attributes (FILE *to, const char *const *attributes)
{
    for (size_t i = 0; attributes && attributes[i]; i++) {
        size_t first = 0;
        while (!has_same_name (attributes[first], attributes[i]))
            first++;
        if (first < i)
            continue;
        fputs (attributes[i], to);
        for (size_t j = i + 1; attributes[j]; j++) {
            if (has_same_name (attributes[i], attributes[j]))
                fprintf (to, " %s", strchr (attributes[j], '=') + 1);
        }
        fputc ('\n', to);
    }
}

static void put_all (FILE *to, const pxi_agent_config *config)
{
    struct utsname system = {0};
    uname (&system);
    fprintf (to, "memory=%llu\nprocessors=%u\nslots=%u\nlibc=%s\narch=%s\nname=%s\n",
             (unsigned long long)memory_bytes (config), pxi_processors (), config->slots,
             gnu_get_libc_version (), system.machine, config->name);
    put_system (to);
    put_attributes (to, config->attributes);
    fputs (PXI_FACT_VALUES "\n" PXI_FACT_PERIODIC "\n", to);
    if (config->executor)
        fputs (PXI_FACT_PROCESSES "\n", to);
    fprintf (to, PXI_NEED_RANK "=%0*llu\n", PXI_NEED_RANK_DIGITS,
             (unsigned long long)pxi_need_rank (config->name, config->guest));
    fputs ("features=", to);
    put_features (to);
    fprintf (to, "\ndevices=%*s", NUMBER_SIZE, "");
}

char *pxi_facts_new (const pxi_agent_config *config)
{
    char *text = NULL;
    size_t size = 0;
    FILE *to = open_memstream (&text, &size);
    if (!to)
        return NULL;
    put_all (to, config);
    if (fclose (to) != 0) {
        free (text);
        return NULL;
    }
    pxi_facts_set_devices (text, 0);
    return text;
}

/* Return whether results can depend on the feature: the C library and compilers choose instructions by it. Others, as
 * those about faults of the processor, differ between hosts that compute alike. */
static bool computes (const char *feature, size_t size)
{
    static const char *const beginnings[] = {"sse", "ssse", "avx",   "fma", "f16c", "bmi",
                                             "amx", "sve",  "asimd", "sme", "fphp"};
    for (size_t i = 0; i < sizeof beginnings / sizeof *beginnings; i++) {
        size_t length = strlen (beginnings[i]);
        if (size >= length && strncmp (feature, beginnings[i], length) == 0)
            return true;
    }
    return false;
}

static uint64_t mix_text (uint64_t sum, const char *text, size_t size)
{
    for (size_t i = 0; i < size; i++)
        sum = pxi_mix64 (sum ^ (unsigned char)text[i]);
    return pxi_mix64 (sum);
}

uint32_t pxi_facts_processor (void)
{
    struct utsname system = {0};
    char *features = NULL;
    size_t size = 0;
    uname (&system);
    uint64_t sum = mix_text (0, system.machine, strlen (system.machine));
    sum = mix_text (sum, gnu_get_libc_version (), strlen (gnu_get_libc_version ()));
    FILE *to = open_memstream (&features, &size);
    if (to) {
        put_features (to);
        fclose (to);
    }
    for (const char *at = features; at && *(at += strspn (at, " "));) {
        size_t length = strcspn (at, " ");
        sum = computes (at, length) ? mix_text (sum, at, length) : sum;
        at += length;
    }
    free (features);
    return (uint32_t)sum | 1;
}

void pxi_facts_clear_rank (char *facts)
{
    char *line = facts ? strstr (facts, "\n" PXI_NEED_RANK "=") : NULL;
    for (char *digit = line ? strchr (line, '=') + 1 : NULL; digit && *digit != '\n'; digit++)
        *digit = '0';
}

/* The number of devices ends the text. */
void pxi_facts_set_devices (char *facts, uint32_t n)
{
    if (facts)
        snprintf (strrchr (facts, '=') + 1, NUMBER_SIZE, "%u\n", n);
}

uint32_t pxi_facts_devices (const char *facts)
{
    return facts ? (uint32_t)strtoul (strrchr (facts, '=') + 1, NULL, 10) : 0;
}
