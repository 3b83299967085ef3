/* Integer constant expressions of OpenCL C, after their names have been replaced. Any thread. */
#ifndef PXI_DEVICE_CONSTANT_H
#define PXI_DEVICE_CONSTANT_H

#include <stdint.h>

#include "device/tokens.h"

/* False: the tokens are not literals with unary and binary operators, or a value exceeds 31 bits. */
bool pxi_constant_evaluate (const pxi_token *tokens, size_t n, int64_t *value);

#endif
