/* Evaluation by precedence climbing. Values are so small that no operation overflows. */
#include "device/constant.h"

#include <ctype.h>
#include <stdlib.h>

enum { TOKENS_MAX = 1024 }; /* bounds the recursion */
#define UNKNOWN INT64_MAX

typedef struct expression {
    const pxi_token *at, *end;
} expression;

static int64_t literal (const pxi_token *token)
{
    char text[24] = "";
    if (token->size >= sizeof text || !isdigit ((unsigned char)*token->text))
        return UNKNOWN;
    memcpy (text, token->text, token->size);
    return strtoll (text, NULL, 0);
}

/* Return the precedence of a binary operator; 0 = the token is none. */
static int precedence (const pxi_token *token)
{
    static const char *const levels[] = {"||",    "&&",        "|",     "^",   "&",
                                         "== !=", "< > <= >=", "<< >>", "+ -", "* / %"};
    for (int i = 0; i < (int)(sizeof levels / sizeof *levels); i++) {
        if (pxi_token_is_among (token, levels[i]))
            return i + 1;
    }
    return 0;
}

static int64_t apply (const pxi_token *operation, int64_t a, int64_t b)
{
    const char second = operation->size > 1 ? operation->text[1] : '\0';
    if (second == *operation->text && strchr ("<>", second))
        return b < 0 || b >= 32 ? UNKNOWN : second == '<' ? a * (INT64_C (1) << b) : a >> b;
    switch (*operation->text) {
    case '+':
        return a + b;
    case '-':
        return a - b;
    case '*':
        return a * b;
    case '/':
        return b ? a / b : UNKNOWN;
    case '%':
        return b ? a % b : UNKNOWN;
    case '<':
        return second ? a <= b : a < b;
    case '>':
        return second ? a >= b : a > b;
    case '=':
        return a == b;
    case '!':
        return a != b;
    case '&':
        return second ? a && b : a & b;
    case '|':
        return second ? a || b : a | b;
    default:
        return a ^ b;
    }
}

static bool is_known (int64_t value)
{
    return value >= -INT32_MAX && value <= INT32_MAX;
}

/* Evaluate as far as operators bind tighter than `above`. */
/* NOLINTNEXTLINE(misc-no-recursion): TOKENS_MAX bounds it */
static int64_t evaluate (expression *of, int above)
{
    if (of->at == of->end)
        return UNKNOWN;
    const pxi_token *token = of->at++;
    int64_t value;
    if (pxi_token_is (token, "(")) {
        value = evaluate (of, 0);
        if (of->at == of->end || !pxi_token_is (of->at++, ")"))
            return UNKNOWN;
    } else if (pxi_token_is_any (token, "!-")) {
        value = evaluate (of, INT32_MAX);
        value = !is_known (value) ? UNKNOWN : *token->text == '!' ? !value : -value;
    } else {
        value = literal (token);
    }
    while (is_known (value) && of->at < of->end && precedence (of->at) > above) {
        token = of->at++;
        const int64_t right = evaluate (of, precedence (token));
        value = is_known (right) ? apply (token, value, right) : UNKNOWN;
    }
    return value;
}

bool pxi_constant_evaluate (const pxi_token *tokens, size_t n, int64_t *value)
{
    if (!n || n > TOKENS_MAX)
        return false;
    expression whole = {tokens, tokens + n};
    *value = evaluate (&whole, 0);
    return is_known (*value) && whole.at == whole.end;
}
