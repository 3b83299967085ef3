/* Files that peerd makes: those of a cluster, and small ones that others read at any time. */
#ifndef TOOLS_PEERD_FILES_H
#define TOOLS_PEERD_FILES_H

#include "base/file.h"
#include "peerd/settings.h"

/* Make a key file. Returns the exit code; standard error says what is wrong. */
int make_key (const char *path);
/* Change the keys of a file, as --add-key and --drop-old-keys ask. Returns the exit code; standard error says what to
 * do next, or what is wrong. */
int change_keys (const struct settings *from);
/* Name the usual cluster file if a peer to join wants a key, and none is given. */
void warn_of_key (const struct settings *from);
/* Log why this peer is in no cluster, if the user has probably expected otherwise. */
void explain_no_cluster (const struct settings *from);
/* Make a cluster file with a new key, as --new-cluster asks. False: standard error says why not. */
bool make_cluster (const struct settings *from);

/* Replace the file by one with this line. False: errno says why not. */
bool line_file_write (const char *path, const char *line, pxi_file_rule rule);
/* Remove it. A device or a pipe stays. */
void line_file_remove (const char *path);

/* Read the name of this host's peer from the state folder of the service, or choose one and keep it there. So others
 * know the peer again after a restart. `anew`: another one, since somebody else has the former. False: this is no
 * service, or the folder cannot be used. */
bool name_of_service (char name[PX_NAME_SIZE_MAX + 1], bool anew);

#endif
