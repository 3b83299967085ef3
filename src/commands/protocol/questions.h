/* The questions that an attempt of a command asks the submitter through px_task_ask (). files/coordinator.h answers.
 *
 * The library may run a command twice at once, and keeps the first result. But a run in place cannot be undone. So the
 * submitter decides which attempt counts: an attempt in place first claims its command, and every attempt hands in its
 * result as a question. Its task returns only after the submitter has a result, and then only a receipt.
 *
 * A short command that changes no file saves that question, and returns a *direct result* as its task's own. Since that
 * cancels all other attempts, it needs permission, and no attempt gets a claim while the permission holds.
 *
 * A cancelled attempt cannot give its claim back. So a process claims a command for one attempt at a time, and a later
 * claim of that process takes over from the earlier one. */
#ifndef PXI_COMMANDS_PROTOCOL_QUESTIONS_H
#define PXI_COMMANDS_PROTOCOL_QUESTIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "commands/protocol/modes.h"
#include "core/limits.h"

typedef enum question_kind {
    QUESTION_CLAIM, /* may this attempt start in place? A px_reason may say why its host has no virtual root */
    QUESTION_BEGIN, /* may it start in a virtual root? Requests follow, and the reply has facts */
    QUESTION_LOOK,  /* requests follow, and the reply has facts */
    QUESTION_ALIVE, /* a heartbeat; the read set so far may follow */
    QUESTION_ENDED, /* the command has ended, and collecting its files may take long */
    /* A part of a large output: a chunk_head follows, and a RECORD_DATA with the path of the file that most of its
     * bytes are for. The reply has a RECORD_DATA with the first offset that is missing. */
    QUESTION_CHUNK,
    /* Parts of files that the command is still writing: RECORD_DATAs with the id of a stream as state.inode, the first
     * of them empty. A RECORD_REMOVE ends a stream. The reply has one for each stream that is refused. */
    QUESTION_STREAM,
    /* A publish_head and a log of live files follow, to be committed now. The reply has facts about the
     * changed files. REPLY_BACK: ask again later. REPLY_CONFLICT: a RECORD_ABORT follows. */
    QUESTION_PUBLISH,
    QUESTION_FINISH, /* the results follow */
    QUESTION_MODE, /* the host's choice of a file_mode follows, as a byte. The reply has the one that holds */
    QUESTION_ALONE, /* REPLY_GO: no other attempt runs the command, so giving it back loses no work */
    /* A block (block_add ()) with a whole QUESTION_ALIVE follows for each waiting attempt of a process. The reply has
     * a RECORD_ABORT or a RECORD_TURN for each read set, with the attempt as the offset. */
    QUESTION_HEARTBEATS,
    /* Wait as QUESTION_FINISH does, for the command's locks and for reserved directories. For results that are not
     * sent as questions. */
    QUESTION_SETTLE,
    /* The file_state that this host has for each mount_place follows. The reply has a RECORD_MARK for each mount that
     * seems shared, and then the records of a QUESTION_PATHS for the start directory. */
    QUESTION_MOUNTS,
    /* The reply has RECORD_FILEs for the paths that the command names. The host must share the directory in the bytes
     * of each, which has `state`. A record without bytes only helps to recognize its mount. */
    QUESTION_PATHS,
    /* A shared question: the head has only its kind, and a RECORD_GRANT follows. The answer is the bare block, or empty
     * if the file has changed. */
    QUESTION_BLOCK,
    QUESTION_PACK, /* the same for the records of the pack (files/packs.h) whose index is `serial` */
    QUESTION_WAITING, /* a waiting_head follows; it only informs the monitors */
    QUESTION_OUTPUT, /* live_chunks follow (protocol/live_output.h), for any commands of a process */
} question_kind;

/* Return false if an attempt gives up its permission for a direct result by asking this. */
static inline bool question_keeps_direct (uint32_t kind)
{
    return kind == QUESTION_BEGIN || kind == QUESTION_LOOK;
}

/* The directories that may get a mark: the user's home, the parent of the start directory, and that directory. */
typedef enum mount_place { MOUNT_HOME, MOUNT_PARENT, MOUNT_START, MOUNT_PLACES } mount_place;

typedef struct question_head {
    uint32_t kind, pid; /* of the process that runs the task; 0 = it is on another host */
    uint64_t serial;    /* of the first request of the piece */
    uint64_t attempt;   /* 1 to INT64_MAX: the monotonic time of its claim, or else random */
    uint64_t proof;     /* the content of a mark (files/marks.h); 0 = none */
    uint64_t next_pack; /* 1 + the first pack that it has not been referred to; 0 = it takes none */
    uint64_t running, run_ns; /* serial and elapsed time of the request that runs; 0 ns = none */
} question_head;

typedef struct publish_head {
    uint64_t sequence; /* a question that is delivered again has the same */
    uint64_t is_large; /* a px_file stands for the log, as in a result */
} publish_head;

/* Commands of a process that hold slots, but cannot start yet. */
typedef struct waiting_head {
    uint32_t cause; /* px_idle_cause */
    uint32_t n;
} waiting_head;

#define QUESTION_WAITING_NS UINT64_C (250000000) /* between two of them */

typedef struct chunk_head {
    uint64_t which; /* index of the output, as in protocol/outputs.h */
    uint64_t size;  /* of the whole output */
} chunk_head;

enum {
    CHUNK_UNIT =
        1 << 16, /* offsets are multiples of the largest page size, so that chunks can be mapped */
    CHUNK_MAX = 4 << 20,
    CHUNK_PIPELINED_MAX =
        PXI_PART_BYTES - CHUNK_UNIT, /* a question of one frame is not copied on arrival */
    CHUNKS_AHEAD = 6,
    DIRECT_MAX = 1 << 16, /* bytes of results that may pass through the root of the job */
};

/* While another attempt has the claim or sends chunks, or earlier commands come first, the reply waits. */
typedef enum reply_kind {
    REPLY_GO, /* to a FINISH: the result was taken, and a persistent worker's log was committed. Facts
                   about the files that it wrote follow */
    REPLY_BACK,     /* return the command unstarted, since an earlier one may need this slot */
    REPLY_DONE,     /* another attempt has finished, or nobody wants the command any more */
    REPLY_CONFLICT, /* the read set no longer holds. To a heartbeat, a RECORD_ABORT follows */
} reply_kind;

/* Records follow. */
typedef struct reply_head {
    uint64_t kind;
    int64_t now_ns; /* for QUESTION_BEGIN: the time of the start directory's file system; else 0 */
} reply_head;

#define QUESTION_ALIVE_NS UINT64_C (1000000000) /* between two heartbeats */

#endif
