/* OpenCL C as a list of tokens, for the questions that a host must answer without a compiler. Conditional compilation
 * may depend on the device, and is not evaluated. Any thread. */
#ifndef PXI_DEVICE_TOKENS_H
#define PXI_DEVICE_TOKENS_H

#include <stdbool.h>
#include <string.h>

/* A word, a number, a string or one other character. A directive or option ends with a token ";". */
typedef struct pxi_token {
    const char *text;
    size_t size;
    bool in_directive;
    bool is_defined; /* it is the name in a definition, and the value follows */
} pxi_token;

typedef struct pxi_tokens {
    pxi_token *at;
    size_t n, capacity;
    bool failed; /* out of memory */
} pxi_tokens;

static inline bool pxi_token_is (const pxi_token *token, const char *text)
{
    return token->size == strlen (text) && memcmp (token->text, text, token->size) == 0;
}

static inline bool pxi_token_is_any (const pxi_token *token, const char *characters)
{
    return token->size == 1 && strchr (characters, *token->text);
}

/* Add the tokens of a source, or each -DNAME=VALUE of compiler options as a directive. They point into the text. */
void pxi_tokens_add_source (pxi_tokens *all, const char *text, size_t size);
void pxi_tokens_add_options (pxi_tokens *all, const char *options);
bool pxi_token_is_word (const pxi_token *token);
bool pxi_tokens_are_same (const pxi_token *a, const pxi_token *b);

#endif
