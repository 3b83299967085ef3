/* The file of a module, read without loading it: whether it can be loaded, and the names of its functions.
 *
 * dlopen () maps a file as it is, and a process that touches what a cut file lacks is killed. The names of static
 * functions are in no table that dladdr () looks at. */
#ifndef PXI_MODULE_IMAGE_H
#define PXI_MODULE_IMAGE_H

#include <stdbool.h>

#include <peerexec/task.h>

enum { PXI_FUNCTION_TEXT_SIZE = 160 };

/* PX_ENOMODULE: it is no shared object of this kind of machine, or a part of one. `why` as for pxi_fail (). */
px_err pxi_image_check (const char *path, char *why);
/* Write how the program calls this function: its name, or "the function at FILE+0x1234" in a file without names. */
void pxi_image_name_function (px_task_fn *function, char text[PXI_FUNCTION_TEXT_SIZE]);
/* True if the file has a function of this name, static or not. */
bool pxi_image_has_function (const char *path, const char *name);

/* Write the name of the file's exported symbol that begins with "px_interface_"; "" = it has none. Files with the same
 * one are builds of the same sources, perhaps for other systems or CPUs. False: out of memory. */
enum { PXI_INTERFACE_SIZE = 40 };
bool pxi_image_interface (const char *path, char name[PXI_INTERFACE_SIZE]);

/* Pin an image of dlopen () that nobody else in this process uses yet: what others write meanwhile is lost.
 *
 * A module whose file is written over while it is loaded (`cp new.so old.so`) changes under the process, or kills it if
 * the new file is shorter. A peer whose tasks run in other processes needs only the names and tables of the module, and
 * the functions that run at the process's end. This keeps them in memory of the process's own. Very large segments stay
 * the file's, and so does code where a policy of the host forbids the copy. */
void pxi_image_pin (void *image);

#endif
