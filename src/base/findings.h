/* The findings of --px-try and peer-run --try. All processes of the tested run append them to one file, whose path is
 * in the environment. api/try.c makes its report from that file. */
#ifndef PXI_BASE_FINDINGS_H
#define PXI_BASE_FINDINGS_H

#define PXI_TRY_VARIABLE "PX_TRY"

/* Append a finding, unless no run is being tested. `scope` is its kind, such as the scope of a line of the log. */
void pxi_try_note (const char *scope, const char *text);

#endif
