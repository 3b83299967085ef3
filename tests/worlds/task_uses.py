"""Things that tasks use besides their input, ways to start tasks, and programs that combine them.

The code of a use has @ in its names, which becomes the name of its task. `leaf` computes `value` from the index `i`."""

import typing


class Use(typing.NamedTuple):
    name: str
    leaf: str
    variables: str = ''
    init: str = ''   # before px_start ()
    setup: str = ''  # before the job
    after: str = '0'  # a number that main () prints after the job
    reason: str = ''  # a pattern for why the task has to run at the submitter; '' = it runs anywhere
    is_workers_own: bool = False  # with --px-not-here, the task may use the worker's
    is_cpp: bool = False
    builds_blocks: bool = False  # then it may stay at the submitter if main () uses a neighbouring array


def home(name, reason, leaf, **more):
    return Use(name, leaf, reason=reason, **more)


def cpp(use):
    return use._replace(is_cpp=True)


READS, CHANGES = 'reads (%s|a global variable)', 'changes (%s|a global variable)'
COUNT = 'FILE *file = fopen (%s, "r"); while (file && fgetc (file) != EOF) value++; if (file) fclose (file);'
LOCK = 'static pthread_mutex_t @_lock = PTHREAD_MUTEX_INITIALIZER;'
LOCKED = 'pthread_mutex_lock (&@_lock); %s pthread_mutex_unlock (&@_lock);'
NODE = 'typedef struct @_node { struct @_node *next; long weight; } @_node; static @_node *@_list;'
LIST = ('for (int k = 0; k < 5; k++) { @_node *node = (@_node *)malloc (sizeof *node); node->next = @_list; '
        'node->weight = k; @_list = node; }')
WALK = 'for (const @_node *node = @_list; node; node = node->next) value += node->weight;'
SHAPES = ('static long @_scale = 1; struct @_shape { virtual long area () const = 0; }; '
          'struct @_square : @_shape { long area () const override { return @_scale; } }; static @_shape *@_one;')
SLICE = 'static struct @_slice { long n, *at; } *@_of;'
SLICED = '@_of = (struct @_slice *)calloc (1, sizeof *@_of); @_of->at = (long *)calloc (%d, 8) + 500;'
WORDS = 'for (int k = 0; k < 60; k++) %s[std::string (1 + k, \'a\')].assign (k + 1, k);'

LIBRARY = '''static long order = 1, table[8];
long model_offset;
void model_set (long n) { order = n; }
long model_order (void) { return order; }
void model_init (void) { for (int k = 0; k < 8; k++) table[k] = k * k; }
long model_square (int k) { return table[k % 8]; }
long model_shifted (int k) { return k + model_offset; }
'''

USES = [
    # ---- memory that tasks read
    Use('nothing', 'value = i * i;'),
    Use('unread', 'value = i + @_step;', 'static long @_step, @_unread;', init='@_step = 1 + !argv;',
        setup='@_unread = argc + 5;', after='@_unread > 0'),
    Use('sent', 'value = i * @_rate;', 'static long @_rate = 1; PX_GLOBAL (@_rate);', setup='@_rate = 9 + !argv;'),
    Use('table', 'value = @_table[i * 100];', 'static int @_table[40000];',
        init='for (int k = 0; k < 40000; k++) @_table[k] = k;'),
    Use('block', 'value = (long)@_block[i];', 'static double *@_block;',
        init='@_block = (double *)calloc (100000, 8); for (int k = 0; k < N; k++) @_block[k] = k / 0.5;'),
    Use('list', WALK, NODE, init=LIST),
    Use('library_table', 'value = model_square (i);', init='model_init ();'),
    home('scalar', READS % 'scalar_rate', 'value = i * @_rate;', variables='static long @_rate = 1;',
         setup='@_rate = 9 + !argv;'),
    home('huge_number', READS % 'huge_number_limit', 'value = @_limit % 1000;',
         variables='static long @_limit = 1000000000001;', setup='@_limit = 1000000000007 + !argv;'),
    home('element', READS % 'element_table', 'for (int k = 0; k < 5000; k++) value += @_table[k] * (k > i);',
         variables='static int @_table[5000];', setup='@_table[4321] = 7 + !argv;'),
    home('field', READS % 'field_settings', 'const volatile int *all = &@_settings.first; value = all[i % 2];',
         variables='static struct { int first, second; } @_settings = {1, 25000};',
         setup='@_settings.second = 30000 + !argv;'),
    home('argument', READS % 'argument_n', 'value = @_n;', variables='static long @_n;',
         init='@_n = argc > 1 && !strcmp (argv[1], "given") ? 5 : 1;'),
    home('pointee', READS % 'pointee_block', 'value = (long)@_block[i];', variables='static double *@_block;',
         init='@_block = (double *)calloc (100000, 8);', setup='for (int k = 0; k < N; k++) @_block[k] = k;'),
    home('deep', READS % 'deep_list', WALK, variables=NODE, init=LIST, setup='@_list->next->next->weight = 50;'),
    home('on_stack', READS % 'on_stack_rate', 'value = *@_rate;', variables='static volatile long *@_rate;',
         init='volatile long @_own = 1; @_rate = &@_own;', setup='@_own = 4;'),
    home('slice', READS % 'slice_of', 'value = @_of->at[i];', variables=SLICE, init=SLICED % 1000,
         setup='@_of->at[3] = 9;'),
    home('large_slice', '(reads|changes) (large_slice_of|a global variable)', '@_of->at[i] = 1;', variables=SLICE,
         init=SLICED % 100000, after='({ long n = 0; for (int k = 0; k < N; k++) n += @_of->at[k]; n; })'),
    Use('same_slice', 'value = @_of->at[i];', SLICE, init=SLICED % 1000 + '@_of->at[3] = 9;'),
    home('function', READS % 'function_call', 'value = @_call (-i);',
         variables='static long @_same (long n) { return n; } static long (*volatile @_call) (long) = @_same;',
         setup='@_call = labs;'),
    home('callback', READS % 'callback_rate', 'value = @_call (i);',
         variables='static long @_rate = 1; static long @_scaled (long n) { return n * @_rate; } '
                   'static long (*volatile @_call) (long);',
         init='@_call = @_scaled;', setup='@_rate = 3 + !argv;'),
    home('library', 'reads .* of libmodel.so', 'value = model_order ();', setup='model_set (10);'),
    home('exported', READS % 'model_offset', 'value = model_shifted (i);', setup='model_offset = 10;'),
    cpp(Use('containers', 'value = @_words.at (std::string (1 + i, \'a\')).back () + *@_shared + @_queue[i];',
            'static std::map<std::string, std::vector<int>> @_words; static std::shared_ptr<long> @_shared; '
            'static std::deque<int> @_queue;',
            init=WORDS % '@_words' + ' @_shared = std::make_shared<long> (3); @_queue.resize (500, 2);')),
    cpp(Use('hashed', 'value = @_names.at (i % 2).size ();',
            'static const std::unordered_map<int, std::string> @_names = {{0, "zero"}, '
            '{1, "a name that is too long for the string itself"}};')),
    cpp(Use('scene', 'for (const auto &one : @_all) value += one->second;',
            'static std::vector<std::shared_ptr<std::pair<long, long>>> @_all;',
            init='for (long k = 0; k < 50; k++) @_all.push_back (std::make_shared<std::pair<long, long>> (k, k));')),
    cpp(Use('virtuals', 'value = @_one->area ();', SHAPES, init='@_one = new @_square;')),
    cpp(home('method', READS % 'method_scale', 'value = @_one->area ();', variables=SHAPES,
             init='@_one = new @_square;', setup='@_scale = 6 + !argv;')),
    cpp(home('closure', READS % 'closure_call', 'value = @_call ();', variables='static std::function<long ()> @_call;',
             init='long @_a = 1, @_b = 1, @_c = 1; @_call = [&] { return @_a + @_b + @_c; };', setup='@_a = 10;')),
    cpp(home('refilled', READS % 'refilled_weights', 'value = @_weights[i];',
             variables='static std::vector<long> @_weights (N, 1);', setup='@_weights.assign (N, 10);')),
    cpp(home('nested', READS % 'nested_words', 'value = @_words.at ("aaa")[1];',
             variables='static std::map<std::string, std::vector<int>> @_words;', init=WORDS % '@_words',
             setup='@_words.at ("aaa")[1] = 77;')),
    cpp(home('singleton', READS % r'singleton_rates\(\)::rates', 'value = @_rates ()[i];',
             variables='static std::vector<int> &@_rates () { static std::vector<int> rates (N, 1); return rates; }',
             setup='@_rates ()[3] = 40;')),

    # ---- memory that tasks write
    Use('locked', LOCKED % 'usleep (200); value = i;', LOCK),
    Use('scratch', 'value = __atomic_add_fetch (&@_calls, 1, __ATOMIC_RELAXED) > 0;',
        'static long @_calls; PX_SCRATCH (@_calls);'),
    Use('built', 'pthread_once (&@_once, @_build); value = @_cubes[i];',
        'static long @_cubes[N]; static pthread_once_t @_once = PTHREAD_ONCE_INIT; '
        'static void @_build (void) { for (long k = 0; k < N; k++) @_cubes[k] = k * k * k; }'),
    Use('allocated', LOCKED % f'if (!@_list) {{ {LIST} }}' + WALK, LOCK + NODE, builds_blocks=True),
    home('collected', CHANGES % 'collected_all', '@_all[i] = i;', variables='static volatile long @_all[N];',
         after='@_all[0] + @_all[1] + @_all[N / 2] + @_all[N - 2] + @_all[N - 1]'),
    home('painted', '(reads|changes) (painted_pixels|a global variable)', '@_pixels[i * 40000] = 1;',
         variables='static char *@_pixels;', init='@_pixels = (char *)calloc (N, 40000);',
         after='({ long n = 0; for (int k = 0; k < N; k++) n += @_pixels[k * 40000]; n; })'),
    home('flag', CHANGES % 'flag_found', 'if (i == 1) @_found = 1;', variables='static volatile int @_found;',
         after='@_found'),
    home('counted', CHANGES % 'counted_n', LOCKED % '@_n++;', variables=LOCK + 'static long @_n;',
         after='@_n >= N'),
    cpp(Use('local_static', 'static const auto words = [] { std::map<std::string, std::vector<int>> all; '
            + WORDS % 'all' + ' return all; } (); value = words.at ("aaaa").size () + i;', builds_blocks=True)),
    cpp(Use('called_once', 'std::call_once (@_once, [] { @_table.assign (N, 7); }); value = @_table[i];',
            'static std::vector<long> @_table; static std::once_flag @_once;', builds_blocks=True)),
    cpp(home('inserted', CHANGES % 'inserted_all',
             'std::lock_guard<std::mutex> held (@_lock); if (i % 2) @_all.insert (i);',
             variables='static std::mutex @_lock; static std::set<int> @_all;', after='@_all.size ()')),

    # ---- files
    Use('system_file', COUNT % '"/etc/passwd"' + 'value = value > 0;'),
    Use('absent', COUNT % '"/no such file"'),
    Use('temporary', 'char path[4096]; snprintf (path, sizeof path, "%s/partXXXXXX", getenv ("TMPDIR") ?: "/tmp"); '
        'int fd = mkstemp (path); value = fd >= 0 && !close (fd) && !unlink (path);'),
    Use('equal_file', COUNT % '"/tmp/equal.txt"'),
    Use('shipped', COUNT % '"data/shipped.txt"'),
    Use('shipped_early', 'value = @_size;', 'static long @_size;',
        init='{ long value = 0; %s @_size = value; }' % (COUNT % '"data/shipped.txt"')),
    home('missing', 'reads data/input.txt, which is missing on far1: add --px-with', COUNT % '"data/input.txt"'),
    home('other_file', 'reads /tmp/other.txt, which differs',
         'FILE *file = fopen ("/tmp/other.txt", "r"); value = fgetc (file); fclose (file);'),
    home('probed', 'reads data/input.txt', 'struct stat status; value = stat ("data/input.txt", &status) == 0;'),
    home('listed', 'uses data, ', 'DIR *all = opendir ("data"); while (all && readdir (all)) value++; '
         'if (all) closedir (all);'),
    home('in_thread', 'reads data/input.txt', 'pthread_t thread; pthread_create (&thread, NULL, @_read, &value); '
         'pthread_join (thread, NULL);',
         variables='static void *@_read (void *to) { long value = 0; %s *(long *)to = value; return NULL; }'
         % (COUNT % '"data/input.txt"')),
    home('appended', 'writes to appended.log', 'int fd = open ("@.log", O_WRONLY | O_CREAT, 0666); '
         'value = pwrite (fd, "x", 1, i); close (fd);',
         after='({ char all[N] = ""; read (open ("@.log", O_RDONLY), all, N) == N && !memchr (all, 0, N); })'),
    home('child', r'starts a process with popen \(\)', 'FILE *out = popen ("cat data/input.txt 2>&-", "r"); '
         'while (fgetc (out) != EOF) value++; pclose (out);', is_workers_own=True),
    cpp(home('stream', 'reads data/input.txt', 'std::ifstream ("data/input.txt") >> value;')),

    # ---- the environment
    Use('variable', 'value = atol (getenv ("MODEL_ORDER") ?: "1") + !getenv ("ONLY_UNSET");'),
    Use('set_later', 'value = atol (getenv ("SET_LATER") ?: "1");', setup='setenv ("SET_LATER", "12", 1);'),
    Use('zone', 'time_t at = 86400; struct tm local; value = localtime_r (&at, &local)->tm_hour;'),
    Use('in_locale', 'value = (long)mbstowcs (NULL, "\\xc3\\xa4\\xc3\\xb6", 0);',
        setup='setlocale (LC_ALL, "C.UTF-8");'),
    Use('directory', 'char path[4096]; value = (long)strlen (getcwd (path, sizeof path));'),
    Use('seeded', LOCKED % 'srand (i); value = rand ();', LOCK),
    home('secret', 'MODEL_TOKEN, which looks like a secret', 'value = (long)strlen (getenv ("MODEL_TOKEN") ?: "");'),
    home('drawn', r'calls drand48 \(\)', 'value = drand48 () < 2;'),
]
ENVIRONMENT = {'MODEL_ORDER': '10', 'MODEL_TOKEN': 'a made-up value', 'TZ': 'XYZ-7'}

# Each defines @_total (), which adds up the leaves. One that another process has computed adds FAR to its value.
HALVES = 'const int middle = (part.first + part.last) / 2;'
STARTS = {
    'map': '''PX_FUNCTION (@, int, long)
static px_err @_total (long *total) { int items[N]; long results[N]; for (int k = 0; k < N; k++) items[k] = k;
    PX_TRY (PX_MAP (px_default_peer (), @, items, N, results)); for (int k = 0; k < N; k++) *total += results[k];
    return PX_OK; }''',
    'sum': '''static long @_part (px_range part) { long sum = 0;
    for (uint64_t k = part.begin; k < part.end; k++) sum += @ ((int)k); return sum; }
PX_FUNCTION (@_part, px_range, long)
static px_err @_total (long *total) { return PX_SUM (px_default_peer (), @_part, 0, N, total); }''',
    'spawn': f'''PX_TYPED_TASK (@_tree, span, long)
static px_err @_tree (px_task *task, const span *in, long *sum) {{ const span part = *in; {HALVES}
    if (part.last - part.first == 1) return *sum = @ (part.first), PX_OK;
    const span left = {{part.first, middle}}, right = {{middle, part.last}}; PX_SUBTASK (@_tree) other; long first;
    PX_TRY (PX_SPAWN (task, @_tree, left, &other)); PX_TRY (@_tree (task, &right, sum));
    PX_TRY (PX_SYNC (task, &other, &first)); return *sum += first, PX_OK; }}
static px_err @_total (long *total) {{ span all[2] = {{{{0, N / 2}}, {{N / 2, N}}}}; long sums[2];
    PX_TRY (PX_MAP (px_default_peer (), @_tree, all, 2, sums)); return *total = sums[0] + sums[1], PX_OK; }}''',
    'fork': f'''PX_VALUE_TASK (@_tree, span, long)
static long @_tree (px_scope *scope, span part) {{ {HALVES}
    size_t size; const int *order = (const int *)px_shared (&size);
    if (part.last - part.first == 1) return order ? @ (order[part.first]) : -1000;
    const span left = {{part.first, middle}}, right = {{middle, part.last}};
    PX_SUBTASK (@_tree) other = PX_FORK (scope, @_tree, left); const long sum = @_tree (scope, right);
    return sum + PX_JOIN (scope, @_tree, other); }}
static px_err @_total (long *total) {{ span all[2] = {{{{0, N / 2}}, {{N / 2, N}}}}; long sums[2]; int order[N];
    for (int k = 0; k < N; k++) order[k] = k;
    PX_TRY (PX_MAP_BROADCAST (px_default_peer (), @_tree, all, 2, sums, order, sizeof order));
    return *total = sums[0] + sums[1], PX_OK; }}''',
    'nested': '''PX_FUNCTION (@, int, long)
PX_TYPED_TASK (@_row, int, long)
static px_err @_row (px_task *task, const int *row, long *sum) { int items[4]; long results[4];
    for (int k = 0; k < 4; k++) items[k] = 4 * *row + k;
    PX_TRY (PX_MAP (task, @, items, 4, results));
    return *sum = results[0] + results[1] + results[2] + results[3], PX_OK; }
static px_err @_total (long *total) { int rows[N / 4]; long sums[N / 4]; for (int k = 0; k < N / 4; k++) rows[k] = k;
    PX_TRY (PX_MAP (px_default_peer (), @_row, rows, N / 4, sums)); for (int k = 0; k < N / 4; k++) *total += sums[k];
    return PX_OK; }''',
}
CPP_TOTAL = ('static px_err @_total (long *total) try { %s return PX_OK; } '
             'catch (const px::error &error) { return error.code (); }')
CPP_STARTS = {
    'lambda': CPP_TOTAL % 'for (long one : px::map (px::indices (0, N), [] (int k) { return @ (k); })) *total += one;',
    'pointer': 'static long @_typed (std::array<int, #> k) { return @ (k[0]); }' + CPP_TOTAL %
    'std::vector<std::array<int, #>> items (N); for (int k = 0; k < N; k++) items[k][0] = k; '
    'for (long one : px::map (items, @_typed)) *total += one;',
    'async': CPP_TOTAL % 'std::vector<px::async_future<long>> all; for (int k = 0; k < N; k++) '
    'all.push_back (px::async ([] (int n) { return @ (n); }, k)); for (auto &one : all) *total += one.get ();',
}

HEAD = '''#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <locale.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#ifdef __cplusplus
#include <array>
#include <deque>
#include <fstream>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <unordered_map>
#include <peerexec/peerexec.hpp>
extern "C" {
#else
#include <peerexec/peerexec.h>
#endif
extern long model_offset;
void model_set (long n), model_init (void);
long model_order (void), model_square (int k), model_shifted (int k);
#ifdef __cplusplus
}
#endif
enum { N = 24, PATIENCE_S = 5 };
#define FAR (1L << 48)
typedef struct span { int first, last; } span;
static volatile int is_submitter, pause_us;
PX_SCRATCH (is_submitter);
PX_SCRATCH (pause_us);
'''
LEAF = '''static long @ (int i) { long value = 0; usleep (is_submitter ? pause_us : 0); { %s }
    return value + (is_submitter ? 0 : FAR); }
'''
# A task that may run anywhere is repeated until a worker has taken part.
JOB = '''{ px_err err; long total; const time_t began = time (NULL); %s
    do err = @_total ((total = 0, &total));
    while (err == PX_OK && pause_us && %d && total < FAR / 2 &&
           (time (NULL) < began + PATIENCE_S || (err = PX_ENOBODY, 0)));
    if (err == PX_OK) printf ("@ %%ld %%ld\\n", total - (total + FAR / 2) / FAR * FAR, (long)(%s));
    else printf ("@ failed\\n"); }
'''


def program(parts, remote):
    """Return the source of a program with a job for each pair of a use and a way to start it. The uses of `remote` fail
    unless a worker takes part."""
    definitions, inits, jobs = [], [], []
    for number, (use, start) in enumerate(parts, 1):
        total = {**STARTS, **CPP_STARTS}[start].replace('#', str(number))
        definitions.append(f'{use.variables}\n{LEAF % use.leaf}{total}\n'.replace('@', use.name))
        inits.append(use.init.replace('@', use.name))
        jobs.append((JOB % (use.setup, use in remote, use.after)).replace('@', use.name))
    return '\n'.join([HEAD, *definitions, 'int main (int argc, char **argv) {', *inits, 'px_start (&argc, &argv);',
                      'is_submitter = 1; pause_us = argc > 2 ? atoi (argv[2]) : 0;', *jobs, '}\n'])


# The root task starts on the host that takes the job over. With `in_root`, it is the one that sets things up.
DETACHED = '''PX_FUNCTION (@, int, long)
static px_err @_root (px_task *task, const void *input, size_t size) { int items[N]; long results[N], total = 0;
    char text[32], *word, **argv = &word; int argc = 3; %s
    for (int k = 0; k < N; k++) items[k] = k;
    PX_TRY (PX_MAP (task, @, items, N, results));
    for (int k = 0; k < N; k++) total += results[k];
    return px_task_return (task, text, sprintf (text, "%%20ld\\n", total)); }
PX_TASK (@_root)
'''
SUBMIT = '''char id[PX_JOB_ID_SIZE], name[64]; px_job *job; px_job_options options = PX_JOB_OPTIONS_INIT;
    snprintf (name, sizeof name, "%s.%s_root", px_module_name (), argv[2]);
    if (argc > 3) { char text[32] = "";
        PX_TRY (px_job_run (px_default_peer (), name, "", 0, text, 21, NULL));
        return printf ("%s", text) < 0; }
    options.copies = 1; options.leave_ns = 60000000000;
    PX_TRY (px_job_submit (px_default_peer (), name, "", 0, &options, &job));
    px_job_id (job, id); puts (id); return px_job_detach (&job, PX_FOREVER); }
'''


def detached_program(uses, in_root):
    """Return the source of a program that detaches the job of one use and prints its id: `tasks given NAME`. With a
    further argument, it runs the job itself."""
    leaf = 'static long @ (int i) { long value = 0; usleep (5000); { %s } return value; }\n'
    definitions = [(f'{use.variables}\n' + leaf % use.leaf + DETACHED % (use.setup * in_root)).replace('@', use.name)
                   for use in uses]
    setups = [f'if (!strcmp (argv[2], "@")) {{ {use.setup} }}'.replace('@', use.name) for use in uses if not in_root]
    return '\n'.join([HEAD, *definitions, 'int main (int argc, char **argv) {',
                      *(use.init.replace('@', use.name) for use in uses), 'px_start (&argc, &argv);', *setups, SUBMIT])
