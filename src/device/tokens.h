/* OpenCL C as a list of tokens, for the questions that a host must answer without a compiler. Conditional compilation
 * may depend on the device, and is not evaluated. Any thread. */
#ifndef PXI_DEVICE_TOKENS_H
#define PXI_DEVICE_TOKENS_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

/* A word, a number, a string or an operator. A directive or option ends with a token ";". */
typedef struct pxi_token {
    const char *text;
    size_t size;
    bool in_directive;
    bool is_defined; /* it is the name in a definition, and the value follows */
    bool is_end;     /* it is the ";" that ends a directive or a file */
} pxi_token;

typedef struct pxi_tokens {
    pxi_token *at;
    size_t n, capacity;
    bool failed; /* out of memory */
} pxi_tokens;

typedef struct pxi_token_span {
    const pxi_token *first, *end;
} pxi_token_span;

static inline pxi_token_span pxi_tokens_span (const pxi_tokens *all)
{
    return (pxi_token_span){all->at, all->n ? all->at + all->n : all->at};
}

static inline bool pxi_token_begins_with (const pxi_token *token, const char *text)
{
    return token->size >= strlen (text) && memcmp (token->text, text, strlen (text)) == 0;
}

static inline bool pxi_token_is (const pxi_token *token, const char *text)
{
    return token->size == strlen (text) && memcmp (token->text, text, token->size) == 0;
}

static inline bool pxi_token_is_any (const pxi_token *token, const char *characters)
{
    return token->size == 1 && strchr (characters, *token->text);
}

void pxi_tokens_push (pxi_tokens *all, pxi_token token);
/* Add the tokens of a source, or each -DNAME=VALUE of compiler options as a directive. They point into the text. */
void pxi_tokens_add_source (pxi_tokens *all, const char *text, size_t size);
void pxi_tokens_add_options (pxi_tokens *all, const char *options);
bool pxi_token_is_word (const pxi_token *token);
bool pxi_tokens_are_same (const pxi_token *a, const pxi_token *b);
/* Return whether a token is in a list that spaces separate. */
bool pxi_token_is_among (const pxi_token *token, const char *list);
uint64_t pxi_token_hash (const pxi_token *token);

/* Return the comma or closing bracket that ends the item of a list; `end` = there is none. */
const pxi_token *pxi_tokens_item_end (const pxi_token *token, const pxi_token *end);
/* Return an item of the list that a bracket opens; first NULL = it has fewer. */
pxi_token_span pxi_tokens_item (const pxi_token *opening, const pxi_token *end, uint32_t index);
/* Return the bracket that closes another; `end` = there is none. */
const pxi_token *pxi_tokens_closing (const pxi_token *opening, const pxi_token *end);
/* Return the name of the next function that preprocessed code defines, and skip its body. NULL = there is none. */
const pxi_token *pxi_tokens_next_function (pxi_token_span *code);

#endif
