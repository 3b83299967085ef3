/* Signs of a user that do not depend on the desktop environment: input devices and screens. */
#ifndef PXI_AGENT_INPUT_H
#define PXI_AGENT_INPUT_H

#include <stdbool.h>
#include <stdint.h>

enum { PXI_INPUT_DEVICES_MAX = 64 }; /* /dev/input/event0 and so on */

/* All zeros: no device is open. */
typedef struct pxi_input {
    int fds[PXI_INPUT_DEVICES_MAX];
    uint64_t open;       /* a bit for each valid descriptor */
    uint64_t ignored;    /* a bit for each device that is no keyboard or mouse */
    uint64_t scanned_ns; /* time of the last search for new devices */
    uint64_t used_ns;    /* time of the last event; 0 = none yet */
} pxi_input;

/* Read the pending events, and update used_ns. False: no keyboard or mouse can be read. */
bool pxi_input_read (pxi_input *input);
/* Close the devices. They are opened again by the next read. */
void pxi_input_close (pxi_input *input);
/* Return whether screens are connected, and power saving has turned all of them off. */
bool pxi_screens_are_off (void);
/* Return whether an attribute of a device in /sys has this value. */
bool pxi_sysfs_is (const char *directory, const char *attribute, const char *value);

#endif
