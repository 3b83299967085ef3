/* The functions that the files of the file model share.
 *
 *     model.c         aborts, questions to the submitter, and the invariants
 *     catalog.c       facts: what the submitter said about its paths, and which of them the command relied on
 *     refresh.c       changes on the submitter while the command runs
 *     tree.c          nodes and names: the file system as the command has changed it
 *     content.c       opening, reading and writing regular files
 *     appends.c       looks at the size of a file that is only appended to
 *     listings.c      directory listings, and the names that the command claims in them
 *     listing_set.c   which of those listings must hold at the commit
 *     locks.c         file locks
 *     reservations.c  new directories that other commands may want, too
 *     groups.c        the groups of the files that the command writes
 *     xattrs.c        extended attributes
 *     live.c          files that are published while the command runs
 *     scratch.c       temporary files that local commands would share
 *     log.c           the read set and the changes, as records
 *
 * Copy mode sees only some operations. These files derive the same facts and changes from what it does see (copies.h):
 *
 *     copies.c        the uses of each copy
 *     rights.c        the permissions of the submitting user
 *     links.c         hard links
 *     owners.c        the groups and ACLs that the copies lack
 *     outcomes.c      the read set and the changes, from the final state of each copy */
#ifndef PXI_COMMANDS_WORKER_MODEL_STATE_H
#define PXI_COMMANDS_WORKER_MODEL_STATE_H

#include "base/assert.h"
#include "commands/worker/model/model.h"

#define EACH_CHANGE(at, in)                                                                        \
    for (change *at = (void *)(in)->changes.bytes;                                                 \
         at && (char *)at < (in)->changes.bytes + (in)->changes.size; at++)

/* ---- catalog.c -------------------------------------------------------------------------------- */

/* Return the fact of a name in a directory of the submitter. Unless it is known, it has the state and flags of
 * `assumed`, or is fetched if that is NULL. NULL: the command was aborted. */
fact *catalog_find (file_model *in, const char *directory, const char *leaf, const node *assumed);
/* Return the fact of a directory with its listing, which joins the read set. NULL: the command was aborted. */
fact *catalog_list (file_model *in, const node *directory);
/* Send one request to the submitter, and learn the reply. */
void catalog_fetch (file_model *in, record_kind kind, uint32_t flags, const char *path);
/* Take a directory for empty as long as the submitter lacks it. */
void catalog_promise (file_model *in, fact *directory);
/* Have the next use of a fact fetch it again. No node may refer to it. */
void catalog_forget (fact *of);

/* ---- refresh.c -------------------------------------------------------------------------------- */

/* Note that the present reply has the state of a fact, or its listing, or a RECORD_CHANGED for it. */
void refresh_stamp (file_model *in, fact *of, bool is_same);
void refresh_stamp_listing (const file_model *in, fact *of);
void refresh_learn_change (const file_model *in, fact *of, const record *told);
/* Return true if an unused state or a listing must be fetched again: because of its age, or for any reason. */
bool refresh_has_expired (const file_model *in, const fact *of, const period *known);
bool refresh_is_old (const file_model *in, const fact *of, const period *known);
/* Make an entry stale if the command should see its new state. */
void refresh_before_lookup (file_model *in, dentry *entry);
/* Note a lookup. Return true if the kernel must not cache it. */
bool refresh_use (file_model *in, fact *of);
/* Note that the command sees something from this period. */
void refresh_advance (file_model *in, const period *used);
/* Note any open (), and the last close (). */
void refresh_open (file_model *in, const node *file);
void refresh_close (file_model *in, const node *file);
/* From now on a fact must hold at the commit. It may be NULL. */
void refresh_pin (file_model *in, fact *of);
/* The same for the fact of a file or name that the command changes. `flags` are its FILE_ flags. */
void refresh_note_write (file_model *in, fact *of, uint32_t flags);
/* Pin the fact of a node that the command changes, or of a directory in which it uses names. */
void refresh_pin_node (file_model *in, const node *of);
/* Send requests as refresh_ask () does, and find all changes of the used facts that have one of these FILE_ flags. */
void refresh_run (file_model *in, uint32_t flags, text *requests);
/* Return true if so many looks at a name, in so many rounds over this time, are polling. */
bool refresh_is_polling (uint32_t n_looks, uint32_t n_rounds, uint64_t age_ns);
/* Call this before the log is written. It may abort the command. */
void refresh_conclude (file_model *in);
bool refresh_is_settled (const file_model *in, const fact *of);
/* Return true if the command has waited for this state, which may therefore change again. `has_mutex`: it may have used
 * a name as a lock. */
bool refresh_is_awaited (const file_model *in, const fact *of, bool has_mutex);
/* Return true if a read of a fact at this moment would be settled, were there no writes. This may ask the submitter. */
bool refresh_holds_now (file_model *in, fact *of);
/* Return true if a heartbeat should carry a fact, and note that it does. */
bool refresh_is_checked (const file_model *in, fact *of);

/* ---- tree.c ----------------------------------------------------------------------------------- */

/* Free all nodes, changes and listings. */
void tree_close (file_model *in);
/* Make a node without a name. NULL: the command was aborted. */
node *tree_add_node (file_model *in, const file_state *state, uint32_t flags, const char *origin,
                     const char *target);
/* Set the name by which a node is known; `parent` NULL = none. */
void tree_place (const file_model *in, node *placed, node *parent, const char *leaf);
/* Return the kind of the change that creates a file with this mode. */
record_kind tree_kind_of (mode_t mode);
/* Add a change to the log, at the present time unless it has one. */
int tree_add_change (file_model *in, change *added, const char *path, const char *old_path);
/* Add a change of a node at one of its names to the log. */
int tree_change (file_model *in, node *of, record_kind kind, uint32_t flags);
/* Return true if an earlier transaction left a file open, so that it is in this read set without a lookup. */
bool tree_is_held (const node *of);
/* Note that the changes of a node were committed. */
void tree_forget_changes (file_model *in, node *of);
/* Detach a node whose name has another file on the submitter by now. It stays readable, but any other use
 * is a conflict. */
void tree_abandon (file_model *in, node *of);

/* ---- content.c -------------------------------------------------------------------------------- */

/* Fetch the rest of a file that is open but has no known name, before the submitter removes it. */
void content_keep_if_unnamed (file_model *in, node *file);
/* Update the checksums of a file whose changes were committed, before it gets its new base. */
void content_renew_sums (file_model *in, node *file);

/* ---- appends.c -------------------------------------------------------------------------------- */

/* Return true if an open () with these flags is that of the program flock, which only locks the file. */
bool appends_is_for_lock (const file_model *in, int flags);
void appends_note_open (const file_model *in, node *file);
/* Call these before each write, and after each removal. */
void appends_note_write (file_model *in, node *file, const char *bytes, size_t size);
void appends_note_removal (file_model *in, const node *removed);
/* Return true if an append to a copy may rely on the file's exact size. */
bool appends_need_size (const file_model *in);
/* Note any other append to a copy. `first` describes what it has added to an empty file. */
void appends_note_unseen (const file_model *in, fact *before, bool has_looked, first_line first);
/* Relax the RECORD_SAW of a fact if the looks at its size allow that. */
void appends_describe (const file_model *in, const fact *of, record *saw);

/* ---- listings.c ------------------------------------------------------------------------------- */

void listings_add_reads (file_model *in, bool is_heartbeat, text *to);
/* Add the record of any listed directory, which -j 1 validates. */
void listings_add_fact (const file_model *in, const fact *of, text *to);

/* ---- locks.c ---------------------------------------------------------------------------------- */

/* Abort the command if a process on the submitter holds a lock that is in the way of this one. */
void locks_probe (file_model *in, const char *path, const file_state *file, lock_request wanted,
                  bool waits);
void locks_learn (file_model *in, const record *told);
/* Return the path at which the submitter locks a file; NULL = its locks are this command's own. */
const char *locks_path (const file_model *in, const node *file);
/* Return true if the command holds an exclusive lock that other commands may use to guard this file. */
bool locks_may_guard (const file_model *in, const node *file);
/* Call one of these before the log is written: that of a command that goes on to its commit, or of an aborted one. */
void locks_conclude (file_model *in);
void locks_abandon (file_model *in);
/* Note that the submitter has released all locks after a commit. */
void locks_rebase (file_model *in);

/* ---- reservations.c --------------------------------------------------------------------------- */

/* Return true if it does not matter whether another command makes this directory, too. */
bool reservations_can_share (const file_model *in, const dentry *entry);
enum { RESERVED = -1 };
/* Reserve the name of a directory that will be like this node. Return RESERVED, an errno, or 0 if there is no need. */
int reservations_make (file_model *in, const node *parent, dentry *entry, const char *path,
                       const node *like);
void reservations_end (file_model *in, const char *path);
/* Tell the submitter which reservations of others the commit needs. */
void reservations_conclude (file_model *in);

/* ---- groups.c --------------------------------------------------------------------------------- */

/* Note that the caller has looked up, opened for reading, or created a file, or has set its mtime or mode. */
void groups_see (file_model *in, const node *file);
void groups_open (file_model *in, node *file);
void groups_create (file_model *in, node *made);
void groups_set_time (const file_model *in, node *file);
void groups_set_mode (node *file);
bool groups_may_be_member (const place_process *user, uint32_t group);
/* Return true if a file ends up with the ownership that a local run gives it. */
bool groups_are_sure (const node *file);

/* ---- log.c ------------------------------------------------------------------------------------ */

/* Return true if the log has the changes of a node. */
bool log_is_kept (const node *of);
/* Return true if the command opened a file to overwrite it or to append, and its state is not in the read set. */
bool log_is_blind (const node *file);

#endif
