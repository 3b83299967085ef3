# The answers of peers, joined: for the page, peer-top and peer-jobs.
cluster_src = files('errors.c', 'failures.c', 'hosts.c', 'jobs.c', 'lanes.c', 'placement.c', 'progress.c')
# The web server of peerd. Without libmicrohttpd, or with -Dhttp=disabled, peerd --http says that it is missing.
# 0.9.74 has MHD_HTTP_CONTENT_TOO_LARGE, and deprecates the names that it had before.
microhttpd_dep = dependency('libmicrohttpd', version: '>=0.9.74', required: get_option('http'))
if microhttpd_dep.found()
  page_files = files('page/index.html', 'page/ask.js', 'page/failures.js', 'page/hosts.js',
    'page/icon.svg', 'page/jobs.js', 'page/lanes.js',
    'page/page.css', 'page/page.js', 'page/tools.js', 'page/users.js')
  page_embedded = custom_target('page', input: page_files, output: 'page_files.c',
    command: [import('python').find_installation(), files('embed.py'), '@OUTPUT@', '@INPUT@'])
  http_src = [cluster_src, files('answer.c', 'guard.c', 'metrics.c', 'redact.c', 'server.c', 'snapshot.c', 'watch.c'),
    page_embedded]
else
  http_src = files('absent.c')
endif
# From the library's layers, it takes the agent, which asks other peers.
http = static_library('pxhttp', http_src, include_directories: [src_inc, inc, include_directories('../..')],
  dependencies: [agent_dep, microhttpd_dep, jansson_dep, nettle_dep, thread_dep])
http_dep = declare_dependency(link_with: http, include_directories: include_directories('../..'),
  dependencies: [agent_dep, microhttpd_dep])
