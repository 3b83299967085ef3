/* The group and the POSIX ACLs of a submitter's file, as a worker knows them from its RECORD_FILE, and the rules by
 * which a new file inherits them. */
#ifndef PXI_COMMANDS_POLICY_PERMISSIONS_H
#define PXI_COMMANDS_POLICY_PERMISSIONS_H

#include "commands/protocol/records.h"
#include "commands/support/table.h"

#define ACL_ACCESS "system.posix_acl_access"
#define ACL_DEFAULT "system.posix_acl_default"

/* An ownership is 0 for the submitter's user and primary group. Otherwise it has these flags above a group id. */
#define OWNER_OTHER_GROUP (UINT64_C (1) << 32)
#define OWNER_NOT_MEMBER (UINT64_C (1) << 33) /* the submitter cannot give a file to that group */
#define OWNER_OTHER_USER (UINT64_C (1) << 34) /* only for root, whose programs preserve the user */

enum { ACL_ENTRIES_MAX = 250 /* two such ACLs fit in a record */ };
enum { ACL_PLAIN_SIZE = 4 + 3 * 8 /* of an ACL that says no more than the mode */ };

/* The value of the extended attribute begins at `version`. It is little-endian, as all supported hosts are. */
typedef struct acl {
    uint32_t size, version; /* size of the value; 0 = there is none */
    struct acl_entry {
        uint16_t tag, rights;
        uint32_t id;
    } entries[ACL_ENTRIES_MAX];
} acl;

#define ACL_VALUE(of) ((char *)(of) + offsetof (acl, version))
#define ACL_SIZE_MAX (sizeof (acl) - offsetof (acl, version))

typedef struct permissions {
    uint64_t owner;
    /* NULL = none. The file's mode overrides three entries of the access ACL. */
    const acl *access, *defaults;
} permissions;

/* Append the ACLs of a path as the bytes of its RECORD_FILE. Return false if one is too large. */
bool permissions_add_acls (text *to, const char *path);
/* Read a RECORD_FILE. `pool` keeps the ACLs, each distinct one once. False: malformed, or out of memory. */
bool permissions_read (table *pool, const record *file, permissions *read);
/* Return what a new file of this type inherits from its directory. */
permissions permissions_inherit (const permissions *parent, mode_t parent_mode, mode_t type);
/* Return the ownership of a file after an attempt to give it the ownership `wanted`. */
uint64_t permissions_chown (uint64_t owner, uint64_t wanted);

/* Return the permission bits that an ACL stands for. */
mode_t acl_mode (const acl *of);
/* Return an access ACL as it is after chmod (). NULL stands for the one that says no more than the mode. */
acl acl_with_mode (const acl *of, mode_t mode);
/* Return true if two ACLs are equal. Either may be NULL. */
bool acl_equals (const acl *one, const acl *other);
/* The same for access ACLs, apart from what chmod () changes. */
bool acl_matches (const acl *one, const acl *other);

#endif
