"""A public header as a later version may have it: each struct that may grow has two more fields at its end.

    grow.py HEADER OUTPUT

A library that is compiled with such headers shows what the next new field would do to programs that exist."""

import re
import sys

# They say their size, or a function is told it: new fields may follow the old ones. All others are arrays' elements or
# of unknown size: they never change.
GROWING = {'px_branch_options', 'px_cost_def', 'px_executor_host', 'px_global_def', 'px_job_info', 'px_job_options',
           'px_job_progress', 'px_job_verified', 'px_module_def', 'px_output', 'px_peer_options', 'px_peer_other',
           'px_range_def', 'px_range_options', 'px_reuse_def', 'px_stats', 'px_call_def', 'px_usage', 'px_report',
           'px_ndrange', 'px_loop', 'px_call_loop', 'px_async_options'}
STRUCT = re.compile(r'(struct (px_\w+) \{\n.*?)(^\})', re.M | re.S)


def grow(match):
    more = '    uint64_t later, still_later;\n' if match[2] in GROWING else ''
    return match[1] + more + match[3]


def main():
    with open(sys.argv[1], encoding='utf-8') as source, open(sys.argv[2], 'w', encoding='utf-8') as output:
        output.write(STRUCT.sub(grow, source.read()))


if __name__ == '__main__':
    main()
