/* Programs, which are always built from their source. The kernels of one source share its build. While one process
 * builds a program, others that want the same wait, and then find it in the driver's cache. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/disk.h"
#include "device/group.h"
#include "device/helper/state.h"
#include "device/prelude.h"

typedef struct build_words {
    const char *options, *kernel, *file, *prelude;
    uint32_t line;
    uint64_t scope; /* as in pxi_device_program_spec */
} build_words;

/* Return a word of the request's text by its place; "" = there is none. */
static const char *word_at (const pxi_device_message *request, uint32_t place)
{
    const char *word = request->text, *end = word + request->text_size;
    while (place-- && word < end)
        word += strlen (word) + 1;
    return word < end ? word : "";
}

/* The compiler counts lines as the file that holds the source does. */
static pxi_bytes *make_text (const pxi_device_message *request, const build_words *words,
                             const pxi_device_memory *source)
{
    char head[PXI_PRELUDE_SIZE + 512];
    int n = snprintf (head, sizeof head, "%.*s", PXI_PRELUDE_SIZE, words->prelude);
    if (words->file[0])
        n += snprintf (head + n, sizeof head - (size_t)n, "#line %u \"%.400s\"\n", request->line,
                       words->file);
    pxi_bytes *text = pxi_bytes_new ((size_t)n + request->size);
    if (text) {
        memcpy (pxi_bytes_data (text), head, (size_t)n);
        memcpy ((char *)pxi_bytes_data (text) + n, source->data, request->size);
    }
    return text;
}

/* Each change of the driver, the options, the source or the headers gives another digest. The name of the file differs
 * for each kernel of one source string, so it counts only if the source can see it. */
static void name_program (const pxi_helper *helper, pxi_helper_program *program,
                          const build_words *words, const char *source, size_t size)
{
    while (size && source[size - 1] == '\n') /* a variant has one more */
        size--;
    const char *texts[] = {
        helper->version, words->options, words->prelude,
        memmem (source, size, "__FILE__", strlen ("__FILE__")) ? words->file : "", words->kernel};
    const uint64_t numbers[] = {words->line, words->scope};
    enum { N_PARTS = 2 + sizeof texts / sizeof *texts };
    pxi_digest parts[N_PARTS];
    pxi_digest_bytes (source, size, &parts[0]);
    pxi_digest_bytes (numbers, sizeof numbers, &parts[1]);
    for (uint32_t i = 2; i < N_PARTS; i++)
        pxi_digest_bytes (texts[i - 2], strlen (texts[i - 2]), &parts[i]);
    pxi_digest_bytes (parts, sizeof parts - sizeof *parts, &program->source_digest);
    pxi_digest_bytes (parts, sizeof parts, &program->digest);
}

/* ---- building -------------------------------------------------------------------------------- */

static bool share_build (pxi_helper *helper, pxi_helper_program *program)
{
    for (const pxi_helper_program *other = helper->programs;
         other < helper->programs + PXI_DEVICE_PROGRAMS_MAX; other++) {
        if (other->kernel &&
            memcmp (&other->source_digest, &program->source_digest, sizeof (pxi_digest)) == 0 &&
            helper->cl->RetainProgram (other->program) == CL_SUCCESS) {
            program->program = other->program;
            return true;
        }
    }
    return false;
}

static void keep_log (pxi_helper *helper, pxi_helper_program *program)
{
    size_t size = 0;
    helper->cl->GetProgramBuildInfo (program->program, helper->device, CL_PROGRAM_BUILD_LOG, 0,
                                     NULL, &size);
    program->log = calloc (1, size + 1);
    if (program->log)
        helper->cl->GetProgramBuildInfo (program->program, helper->device, CL_PROGRAM_BUILD_LOG,
                                         size, program->log, NULL);
}

/* Oclgrind ignores the #line of make_text (), and calls every source input.cl. Put the right places into its log. */
static void correct_places (pxi_helper_program *program, const build_words *words,
                            uint32_t n_headers)
{
    const char *file = words->file;
    unsigned long n_before = 2 + n_headers;
    for (const char *at = words->prelude; *at; at++)
        n_before += *at == '\n';
    char *log = NULL;
    size_t size;
    FILE *to = program->log && file[0] ? open_memstream (&log, &size) : NULL;
    if (!to)
        return;
    static const char name[] = "input.cl:";
    char *rest = program->log;
    for (char *at; (at = strstr (rest, name));) {
        fprintf (to, "%.*s", (int)(at - rest), rest);
        unsigned long line = strtoul (at + sizeof name - 1, &rest, 10);
        fprintf (to, "%s:%lu", file, line + words->line - n_before);
    }
    fputs (rest, to);
    bool is_written = fclose (to) == 0;
    free (is_written ? program->log : log);
    program->log = is_written ? log : program->log;
}

static void reject (pxi_helper_program *program, const char *name, const char *why)
{
    char text[512];
    snprintf (text, sizeof text, "kernel '%.64s': %s", name ? name : "", why);
    free (program->log);
    program->log = strdup (name ? text : why);
    program->err = PX_EFAILED;
}

static void compile (pxi_helper *helper, pxi_helper_program *program, const char *macros,
                     const char *source, size_t size, const char *options)
{
    const char *texts[] = {macros, source};
    const size_t sizes[] = {macros ? strlen (macros) : 0, size};
    const cl_uint first = macros ? 0 : 1;
    cl_int code;
    program->program = helper->cl->CreateProgramWithSource (helper->context, 2 - first,
                                                            texts + first, sizes + first, &code);
    if (code == CL_SUCCESS)
        code = helper->cl->BuildProgram (program->program, 1, &helper->device, options, NULL, NULL);
    if (program->program)
        keep_log (helper, program);
    program->err = code == CL_SUCCESS ? PX_OK : PX_EFAILED;
    helper->has_failed |= code != CL_SUCCESS && pxi_helper_probe (helper) != CL_SUCCESS;
}

/* PoCL compiles in the cache, and gives no reason if it cannot write there. */
static void explain_full_disk (const pxi_helper *helper, pxi_helper_program *program,
                               const char *name)
{
    char why[400];
    if (program->err == PX_OK || (program->log && strstr (program->log, "error")) ||
        !pxi_disk_is_full (helper->config->cache))
        return;
    snprintf (why, sizeof why,
              "it cannot be compiled, and the disk of %.200s is full: free some space",
              helper->config->cache);
    reject (program, name, why);
}

/* The headers of a source are in the same place each time, or the driver would not find it in its cache. */
static void from_source (pxi_helper *helper, pxi_helper_program *program, const pxi_bytes *text,
                         const build_words *words, const char *options)
{
    pxi_helper_restore_cache (helper->config->cache);
    const int lock = pxi_cache_lock (helper->config->cache, &program->source_digest);
    const char *data = pxi_bytes_data (text);
    const size_t size = strnlen (data, pxi_bytes_size (text)),
                 skipped = size + (size < pxi_bytes_size (text));
    pxi_helper_headers headers = {0};
    char why[400], hex[PXI_DIGEST_HEX_SIZE];
    pxi_digest_hex (&program->source_digest, hex);
    snprintf (headers.directory, sizeof headers.directory, "%s/%s.headers-%d",
              helper->config->cache, hex, lock < 0 ? (int)getpid () : 0);
    if (pxi_helper_write_headers (&headers, data + skipped, pxi_bytes_size (text) - skipped)) {
        compile (helper, program, headers.macros, data, size, options);
        explain_full_disk (helper, program, words->kernel);
    } else {
        snprintf (why, sizeof why, "cannot write its headers to %.200s: %s", helper->config->cache,
                  strerror (errno));
        reject (program, words->kernel, why);
    }
    if (strcmp (helper->info.platform, "Oclgrind") == 0)
        correct_places (program, words, headers.n);
    pxi_helper_remove_headers (&headers);
    pxi_descriptor_close (lock);
}

/* A driver would take a buffer for an image, and crash. Only images and pipes have an access qualifier. */
static void check_parameters (pxi_helper *helper, pxi_helper_program *program, const char *name)
{
    const pxi_opencl *cl = helper->cl;
    cl_uint n = 0;
    cl->GetKernelInfo (program->kernel, CL_KERNEL_NUM_ARGS, sizeof n, &n, NULL);
    for (cl_uint i = 0; i < n && program->err == PX_OK; i++) {
        cl_kernel_arg_access_qualifier access = CL_KERNEL_ARG_ACCESS_NONE;
        char type[128] = "", why[300];
        cl->GetKernelArgInfo (program->kernel, i, CL_KERNEL_ARG_ACCESS_QUALIFIER, sizeof access,
                              &access, NULL);
        cl->GetKernelArgInfo (program->kernel, i, CL_KERNEL_ARG_TYPE_NAME, sizeof type, type, NULL);
        if (strchr (type, '*') ||
            (access == CL_KERNEL_ARG_ACCESS_NONE && strcmp (type, "sampler_t") != 0))
            continue;
        snprintf (why, sizeof why,
                  "parameter %u has the type %s, but images, samplers and pipes cannot be "
                  "arguments: pass the data as a buffer",
                  i + 1, type);
        reject (program, program->is_launched ? NULL : name, why);
        program->err = program->is_launched ? PX_EINVAL : PX_EFAILED;
    }
}

/* Choose the size of the kernel's work groups. `required` is all 0 unless the kernel has reqd_work_group_size. */
static void choose_local_size (pxi_helper_program *program, const char *name)
{
    const size_t largest = program->largest, *required = program->required;
    char why[256];
    program->has_required_size = required[0] != 0;
    program->local_size = required[0]                   ? required[0]
                          : largest < PXI_GROUP_DEFAULT ? largest
                                                        : PXI_GROUP_DEFAULT;
    if (required[1] <= 1 && required[2] <= 1)
        return;
    snprintf (why, sizeof why,
              "it has reqd_work_group_size (%zu, %zu, %zu), but PX_RANGE_TASK () launches it in "
              "one dimension: change that size to (N, 1, 1) with N at most %zu, or use PX_KERNEL "
              "() for 2 or 3 dimensions",
              required[0], required[1], required[2], largest);
    reject (program, name, why);
}

static void take_kernel (pxi_helper *helper, pxi_helper_program *program, const char *name)
{
    cl_int code;
    program->kernel = helper->cl->CreateKernel (program->program, name, &code);
    if (code == CL_SUCCESS)
        code = helper->cl->GetKernelWorkGroupInfo (
            program->kernel, helper->device, CL_KERNEL_WORK_GROUP_SIZE, sizeof program->largest,
            &program->largest, NULL);
    if (code == CL_SUCCESS)
        code = helper->cl->GetKernelWorkGroupInfo (
            program->kernel, helper->device, CL_KERNEL_COMPILE_WORK_GROUP_SIZE,
            sizeof program->required, program->required, NULL);
    if (code == CL_SUCCESS && program->is_launched)
        code = helper->cl->GetKernelWorkGroupInfo (
            program->kernel, helper->device, CL_KERNEL_LOCAL_MEM_SIZE, sizeof program->local_memory,
            &program->local_memory, NULL);
    helper->has_failed |= code != CL_SUCCESS && pxi_helper_probe (helper) != CL_SUCCESS;
    if (code != CL_SUCCESS)
        reject (program, name, pxi_opencl_text (code));
    else if (!program->is_launched)
        choose_local_size (program, name);
}

/* Refuse a kernel whose work groups the master's chunks would split. */
static void check_alignment (pxi_helper_program *program, const pxi_bytes *text,
                             const build_words *words)
{
    char why[256];
    uint64_t n_items = pxi_group_items (pxi_bytes_data (text),
                                        strnlen (pxi_bytes_data (text), pxi_bytes_size (text)),
                                        words->options, words->kernel);
    if (n_items && n_items % program->local_size == 0)
        return;
    snprintf (why, sizeof why,
              "peerexec cannot find the work-group size in the kernel's source, and needs it to "
              "divide the range between work groups: write reqd_work_group_size (%zu, 1, 1) in the "
              "kernel's source string",
              program->local_size);
    reject (program, words->kernel, n_items ? why : px_err_text (PX_ENOMEM));
}

static void build (pxi_helper *helper, pxi_helper_program *program, const pxi_bytes *text,
                   const build_words *words)
{
    char options[PXI_SOURCE_OPTIONS_MAX + 100];
    program->is_launched = words->prelude[0] != '\0';
    program->reads_offset = pxi_prelude_reads_offset (words->prelude);
    bool has_version = program->is_launched && strstr (words->options, "-cl-std=");
    snprintf (options, sizeof options, "%s-cl-kernel-arg-info %.*s",
              has_version ? "" : "-cl-std=CL1.2 ", PXI_SOURCE_OPTIONS_MAX, words->options);
    if (!share_build (helper, program))
        from_source (helper, program, text, words, options);
    if (program->err == PX_OK)
        take_kernel (helper, program, words->kernel);
    if (program->err == PX_OK)
        check_parameters (helper, program, words->kernel);
    if (program->err == PX_OK && program->has_required_size)
        check_alignment (program, text, words);
    if (program->err == PX_OK && program->is_launched)
        pxi_cache_load_checks (helper->config->cache, program);
}

void pxi_helper_build (pxi_helper *helper, const pxi_device_message *request,
                       const pxi_device_memory *source, pxi_device_message *answer)
{
    pxi_helper_program *program = pxi_helper_program_find (helper, 0);
    const build_words words = {
        word_at (request, 0), word_at (request, 1),
        word_at (request, 2), word_at (request, 3),
        request->line,        request->is_open && !request->job ? pxi_clock_ns () : request->job};
    if (!program || !request->id || !words.kernel[0] || request->size > source->size) {
        pxi_helper_refuse (answer, program ? PX_EMALFORMED : PX_EFULL,
                           "the OpenCL helper process has too many kernels, or the request to "
                           "build kernel number %llu is malformed",
                           (unsigned long long)request->id);
        return;
    }
    pxi_bytes *text = make_text (request, &words, source);
    if (!text) {
        pxi_helper_refuse (answer, PX_ENOMEM, "%s", px_err_text (PX_ENOMEM));
        return;
    }
    memset (program, 0, sizeof *program);
    program->id = request->id;
    name_program (helper, program, &words, source->data, request->size);
    build (helper, program, text, &words);
    pxi_bytes_release (text);
    answer->err = program->err;
    if (program->log && program->log[0])
        pxi_device_message_add (answer, program->log);
    else if (program->err != PX_OK)
        pxi_device_message_add (answer,
                                "the kernel does not compile; the compiler gives no reason");
}

/* ---- keeping --------------------------------------------------------------------------------- */

pxi_helper_program *pxi_helper_program_find (pxi_helper *helper, uint64_t id)
{
    for (uint32_t i = 0; i < PXI_DEVICE_PROGRAMS_MAX; i++) {
        if (helper->programs[i].id == id)
            return &helper->programs[i];
    }
    return NULL;
}

void pxi_helper_forget (pxi_helper *helper, uint64_t id)
{
    pxi_helper_program *program = id ? pxi_helper_program_find (helper, id) : NULL;
    if (!program)
        return;
    if (program->kernel)
        helper->cl->ReleaseKernel (program->kernel);
    if (program->program)
        helper->cl->ReleaseProgram (program->program);
    free (program->log);
    memset (program, 0, sizeof *program);
}
