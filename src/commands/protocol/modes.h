/* The ways in which a command gets its files on a host. policy/modes.h chooses among them. */
#ifndef PXI_COMMANDS_PROTOCOL_MODES_H
#define PXI_COMMANDS_PROTOCOL_MODES_H

/* The first choice of a remote host holds for the whole run. */
typedef enum file_mode {
    FILE_MODE_NONE,
    FILE_MODE_ROOT,
    FILE_MODE_COPY,
    FILE_MODE_IN_PLACE
} file_mode;

/* The modes that a job allows. */
enum {
    MODES_ROOT = 1,
    MODES_COPY = 2,
    MODES_SHARED = 4, /* in place on a remote host */
};

#endif
