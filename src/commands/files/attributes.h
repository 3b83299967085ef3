/* Which extended attributes of a file matter to a command. Some file systems list attributes for every file, and a
 * program that copies those changes nothing that the user relies on. Private to this directory. */
#ifndef PXI_COMMANDS_FILES_ATTRIBUTES_H
#define PXI_COMMANDS_FILES_ATTRIBUTES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Return true if an attribute only says where the file is stored. */
bool attributes_is_layout (const char *name);
/* Return true if the value of an NFSv4 ACL says no more than the file's mode. */
bool attributes_is_plain_nfs4 (const void *value, size_t size);
/* Return the FILE_HAS_XATTRS and FILE_HAS_ACL of a path. */
uint32_t attributes_of (const char *path);

#endif
