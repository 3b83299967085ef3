/* Abstract interpretation of a kernel, directly on its tokens. Both sides of a branch run, loops repeat until nothing
 * changes, and calls are followed into their functions. No numbers are computed, so types and the precedence of
 * operators do not matter. A struct, a vector or an array counts as one value. In doubt, a value counts as loaded.
 *
 * Data also reaches a value through control flow, as in `if (flag[i]) j = far`. A *guard* is a branch whose condition
 * is loaded. A variable becomes loaded if it is assigned under another guard than the one that gave it its value. */
#include "device/accesses.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/number.h"
#include "base/prng.h"

enum {
    /* the buffers, then arrays and other variables with an address. The last stands for many */
    OBJECTS = 64,
    VARIABLES_MAX = 4096,
    FUNCTIONS_MAX = 4096,
    ARGUMENTS_MAX = 64,
    DEPTH_MAX = 512,
    STEPS_MAX = 1 << 23,
    SHORT_FUNCTION = 200, /* tokens. A longer function is followed only if it gets a pointer */
};
enum { BREAKS = 1, CONTINUES = 2, RETURNS = 4 };

typedef struct value {
    uint64_t targets; /* a bit for each object that it may point into */
    /* sum of the hashes of its operands and operators, so that a[i] equals *(a + i) */
    uint64_t formula;
    bool is_mixed;  /* it has one of several formulas */
    bool is_loaded; /* it depends on the contents of a buffer */
} value;

typedef struct variable {
    const pxi_token *name, *branch; /* of its declaration */
    const pxi_token *guard;         /* under which it has got its value */
    value value;
    uint64_t object; /* its bit, once its address is taken. That object then has its value */
    bool is_set, is_pointer;
} variable;

/* The result of an expression, and the variable or memory that an assignment to it would change. */
typedef struct operand {
    value value, address;
    variable *variable;
    bool is_part;
} operand;

/* Branches are named by their first token. */
typedef struct control {
    const pxi_token *branch, *guard, *loop_guard;
    uint64_t condition; /* formula of the one that holds in this branch */
    bool in_switch, in_step;
} control;

typedef struct function_call {
    size_t first_variable;
    const pxi_token *guard; /* of the caller */
    variable result;
} function_call;

typedef struct interpreter {
    const pxi_token *at, *end;
    pxi_accesses found;
    control control;
    function_call call;
    uint32_t jumps; /* that data decides, in the present loop */
    uint32_t depth, loop_depth, n_steps;
    bool has_compared, has_failed;
    size_t n_variables, n_objects, n_functions;
    size_t first_changed; /* variable, in this pass of the present loop */
    const pxi_token *functions[FUNCTIONS_MAX];
    variable variables[VARIABLES_MAX]; /* the objects, then a stack of those in scope */
} interpreter;

/* ---- values ---------------------------------------------------------------------------------- */

/* Return a value that is computed from both. */
static value combine (value a, value b)
{
    return (value){a.targets | b.targets, a.formula + b.formula, a.is_mixed || b.is_mixed,
                   a.is_loaded || b.is_loaded};
}

/* Return a value that is one of both. */
static value either (value a, value b)
{
    return (value){a.targets | b.targets, a.formula,
                   a.is_mixed || b.is_mixed || a.formula != b.formula, a.is_loaded || b.is_loaded};
}

static value as_number (value a)
{
    a.targets = 0;
    return a;
}

static value symbol (const pxi_token *token)
{
    return (value){.formula = pxi_token_is_any (token, "+0,") ? 0 : pxi_token_hash (token)};
}

static bool is_global_id (uint64_t formula)
{
    const pxi_token function = {.text = "get_global_id", .size = strlen ("get_global_id")};
    for (const char *digit = "012"; *digit; digit++) {
        const pxi_token dimension = {.text = digit, .size = 1};
        if (formula == combine (symbol (&function), symbol (&dimension)).formula)
            return true;
    }
    return false;
}

/* Add a possible value to a variable. All work items take the steps of a loop, so these keep the formula. */
static void merge (interpreter *in, variable *to, value added)
{
    const value before = to->value;
    to->guard = to->is_set ? to->guard : in->control.guard;
    added.is_loaded |= in->control.guard && in->control.guard != to->guard;
    added.formula = in->control.in_step ? before.formula : added.formula;
    to->value = to->is_set ? either (before, added) : added;
    if (!to->is_set || to->value.targets != before.targets ||
        to->value.is_mixed != before.is_mixed || to->value.is_loaded != before.is_loaded)
        in->first_changed = pxi_min (in->first_changed, (size_t)(to - in->variables));
    to->is_set = true;
}

/* ---- memory ---------------------------------------------------------------------------------- */

/* In `if (i == 0) out[0] = 1`, the index is i. */
static uint64_t plain_formula (const interpreter *in, uint64_t formula)
{
    const uint64_t other =
        in->control.condition - formula - symbol (&(pxi_token){.text = "==", .size = 2}).formula;
    return is_global_id (other) ? other : formula;
}

static void record_access (interpreter *in, uint32_t buffer, value address)
{
    pxi_accesses *found = &in->found;
    const uint32_t bit = UINT32_C (1) << buffer;
    address.formula = plain_formula (in, address.formula);
    if (!(found->used & bit))
        found->formulas[buffer] = address.formula;
    found->used |= bit;
    found->indirect |= address.is_loaded ? bit : 0;
    found->conditional |= in->has_compared ? bit : 0;
    if (in->has_compared && (address.is_mixed || address.formula != found->formulas[buffer]))
        found->mixed |= bit;
}

static operand dereference (interpreter *in, value address)
{
    operand result = {.value = as_number (address), .address = address};
    for (uint64_t rest = address.targets; rest; rest &= rest - 1) {
        const uint32_t object = (uint32_t)__builtin_ctzll (rest);
        result.value = combine (result.value, in->variables[object].value);
        if (object < PX_KERNEL_ARGS_MAX) {
            record_access (in, object, address);
            result.value.is_loaded = true;
        }
    }
    return result;
}

static void store (interpreter *in, value address, value stored)
{
    stored.is_loaded |= address.is_loaded;
    for (uint64_t rest = address.targets & ~(uint64_t)UINT32_MAX; rest; rest &= rest - 1)
        merge (in, &in->variables[__builtin_ctzll (rest)], stored);
}

/* Return the bit of the object that a declaration makes. */
static uint64_t object_of (interpreter *in, const pxi_token *name)
{
    size_t index = PX_KERNEL_ARGS_MAX;
    while (index < in->n_objects && in->variables[index].name != name)
        index++;
    in->variables[index].name = name;
    in->n_objects += index == in->n_objects && index < OBJECTS - 1;
    return UINT64_C (1) << index;
}

static value address_of (interpreter *in, operand place)
{
    variable *named = place.variable;
    if (!named)
        return place.address;
    named->object = object_of (in, named->name);
    if (named->is_set)
        store (in, (value){.targets = named->object}, named->value);
    return (value){.targets = named->object};
}

/* Only an assignment in the branch of the declaration is sure to replace the earlier values. */
static void assign (interpreter *in, operand place, operand source)
{
    variable *named = place.variable;
    value assigned = source.value;
    if (named && named->is_pointer &&
        !assigned.targets) /* an array within another, or in a struct */
        assigned = combine (assigned, address_of (in, source));
    if (place.is_part)
        assigned = either (assigned, place.value);
    if (!named) {
        store (in, place.address, assigned);
        return;
    }
    named->is_set &= named->branch != in->control.branch;
    merge (in, named, assigned);
}

/* An array within another, or in a struct, is no pointer. Its element is a part of the same place. */
static operand subscript (interpreter *in, operand array, value index)
{
    array.value = combine (array.value, as_number (index));
    array.is_part = true;
    return array.value.targets ? dereference (in, array.value) : array;
}

/* ---- tokens and declarations ----------------------------------------------------------------- */

/* After a failure, all loops of the parser end at a closing brace. */
static const pxi_token *peek (interpreter *in, size_t ahead)
{
    static const pxi_token brace = {.text = "}", .size = 1};
    return in->has_failed || ahead >= (size_t)(in->end - in->at) ? &brace : in->at + ahead;
}

static const pxi_token *take (interpreter *in)
{
    const pxi_token *token = peek (in, 0);
    in->has_failed |= in->at == in->end || ++in->n_steps > STEPS_MAX || in->depth > DEPTH_MAX;
    in->at += !in->has_failed;
    return token;
}

static bool accept (interpreter *in, const char *text)
{
    return pxi_token_is (peek (in, 0), text) && take (in);
}

static void expect (interpreter *in, const char *text)
{
    in->has_failed |= !pxi_token_is (take (in), text);
}

static void skip_brackets (interpreter *in)
{
    in->at = pxi_tokens_closing (in->at, in->end);
    take (in);
}

static variable *find_variable (interpreter *in, const pxi_token *name)
{
    for (size_t i = in->n_variables; i > in->call.first_variable; i--) {
        if (pxi_tokens_are_same (in->variables[i - 1].name, name))
            return &in->variables[i - 1];
    }
    return NULL;
}

/* Read a declaration up to its initialiser, and return the place for that. */
static operand declare (interpreter *in, bool is_parameter)
{
    variable made = {.name = peek (in, 0), .branch = in->control.branch};
    bool is_array = false, has_parentheses = false;
    for (int depth = 0; !pxi_token_is_any (peek (in, 0), depth ? ";}" : "=,;)}");) {
        is_array |= pxi_token_is (peek (in, 0), "[");
        if (pxi_token_is_any (peek (in, 0), "[{")) {
            skip_brackets (in);
            continue;
        }
        const pxi_token *token = take (in);
        depth += pxi_token_is (token, "(") - pxi_token_is (token, ")");
        has_parentheses |= depth != 0;
        made.is_pointer |= pxi_token_is (token, "*");
        made.name = pxi_token_is_word (token) ? token : made.name;
    }
    in->has_failed |= in->n_variables == VARIABLES_MAX;
    if (in->has_failed)
        return (operand){0};
    variable *added = &in->variables[in->n_variables++];
    *added = made;
    added->is_pointer |= is_array;
    if (!is_array || is_parameter || has_parentheses)
        return (operand){.variable = added};
    merge (in, added, (value){.targets = object_of (in, made.name)});
    return (operand){.address = added->value};
}

static void enter_branch (interpreter *in, bool is_guard)
{
    in->has_compared = true;
    in->control.branch = in->at;
    in->control.guard = is_guard ? in->at : in->control.guard;
}

/* ---- calls ----------------------------------------------------------------------------------- */

/* NOLINTBEGIN(misc-no-recursion): DEPTH_MAX bounds it */
static operand assignment (interpreter *in);
static void statement (interpreter *in);

static value run_function (interpreter *in, const pxi_token *name, const operand *arguments,
                           size_t n)
{
    const pxi_token *resume = in->at;
    const function_call caller = in->call;
    const control outer = in->control;
    const uint32_t jumps = in->jumps;
    in->call = (function_call){.first_variable = in->n_variables, .guard = outer.guard};
    in->control = (control){.branch = name, .guard = outer.guard, .loop_guard = outer.guard};
    in->jumps = 0;
    in->at = name + 2;
    size_t index = 0;
    do {
        const operand parameter = declare (in, true);
        assign (in, parameter, index < n ? arguments[index++] : (operand){0});
    } while (accept (in, ","));
    expect (in, ")");
    statement (in);
    const value result = in->call.result.value;
    in->n_variables = in->call.first_variable;
    in->at = resume;
    in->call = caller;
    in->control = outer;
    in->jumps = jumps;
    return result;
}

/* A built-in function may read and write what its pointers point to. Some add an offset or a length. */
static value run_builtin (interpreter *in, const pxi_token *name, const operand *arguments,
                          size_t n, value all)
{
    const bool loads = pxi_token_begins_with (name, "vload");
    const bool has_offset = loads || pxi_token_begins_with (name, "vstore");
    const value loaded = {.is_loaded = true};
    in->has_compared |= pxi_token_is_among (name, "select step");
    for (size_t i = 0; i < n; i++) {
        value address = arguments[i].value;
        if (!address.targets)
            continue;
        if (has_offset && i)
            address = combine (address, as_number (arguments[i - 1].value));
        address.is_loaded |= pxi_token_begins_with (name, "async_") && all.is_loaded;
        dereference (in, address);
        if (!loads)
            store (in, address, loaded);
    }
    return all.targets ? loaded : all;
}

static value call (interpreter *in, const pxi_token *name)
{
    operand arguments[ARGUMENTS_MAX];
    value all = symbol (name), result = {0};
    size_t n = 0, n_definitions = 0;
    in->depth += 8; /* for the size of this frame */
    do {
        arguments[n] = assignment (in);
        all = combine (all, arguments[n++].value);
    } while (n < ARGUMENTS_MAX && accept (in, ","));
    expect (in, ")");
    for (size_t i = 0; i < in->n_functions && !in->has_failed; i++) {
        const pxi_token *function = in->functions[i];
        if (!pxi_tokens_are_same (function, name))
            continue;
        const pxi_token *body = pxi_tokens_closing (function + 1, in->end) + 1;
        const bool is_followed =
            all.targets || pxi_tokens_closing (body, in->end) - body <= SHORT_FUNCTION;
        const value one = is_followed ? run_function (in, function, arguments, n) : all;
        result = n_definitions++ ? either (result, one) : one;
    }
    in->depth -= 8;
    return n_definitions ? result : run_builtin (in, name, arguments, n, all);
}

/* ---- expressions ----------------------------------------------------------------------------- */

/* The commas may be those of a vector or an initialiser, so the result depends on all items. */
static operand expression (interpreter *in)
{
    operand result = assignment (in);
    while (accept (in, ","))
        result = (operand){.value = combine (result.value, assignment (in).value)};
    return result;
}

/* A constant in parentheses looks like a type, too. That matters only before &, which is no address after a number. */
static bool is_cast (interpreter *in)
{
    size_t i = 1;
    for (const pxi_token *token;
         pxi_token_is_word (token = peek (in, i)) || pxi_token_is (token, "*"); i++) {
        if (isdigit ((unsigned char)*token->text) || find_variable (in, token))
            return false;
    }
    return pxi_token_is (peek (in, i), ")") &&
           (!pxi_token_is (peek (in, i + 1), "&") || pxi_token_is (peek (in, i - 1), "*"));
}

/* Names outside of functions are constants. */
static operand primary (interpreter *in)
{
    if (pxi_token_is_any (peek (in, 0), "({")) {
        const bool is_list = pxi_token_is (take (in), "{");
        const operand inner = expression (in);
        expect (in, is_list ? "}" : ")");
        return inner;
    }
    if (!pxi_token_is_word (peek (in, 0)))
        return (operand){0};
    const pxi_token *name = take (in);
    variable *named = find_variable (in, name);
    if (named && named->object)
        return dereference (in, (value){.targets = named->object});
    if (named)
        return (operand){.value = named->value, .variable = named};
    if (pxi_token_is_among (name, "sizeof vec_step") && pxi_token_is (peek (in, 0), "("))
        skip_brackets (in);
    return (operand){.value = accept (in, "(") ? call (in, name) : symbol (name)};
}

static operand increment (interpreter *in, operand place, const pxi_token *operation)
{
    assign (in, place, (operand){.value = combine (place.value, symbol (operation))});
    return (operand){.value = place.variable ? place.variable->value : place.value};
}

static operand postfix (interpreter *in, operand result)
{
    while (pxi_token_is_among (peek (in, 0), "[ . -> ++ --")) {
        const pxi_token *operation = take (in);
        if (pxi_token_is (operation, "[")) {
            result = subscript (in, result, expression (in).value);
            expect (in, "]");
        } else if (pxi_token_is_among (operation, "++ --")) {
            result = increment (in, result, operation);
        } else {
            result = operation->size == 2 ? subscript (in, result, (value){0}) : result;
            result.is_part = true;
            if (pxi_token_is_word (peek (in, 0))) /* a member, or the digits of a fraction */
                take (in);
        }
    }
    return result;
}

static operand unary (interpreter *in)
{
    operand result;
    while (pxi_token_is (peek (in, 0), "(") && is_cast (in))
        skip_brackets (in);
    in->depth++;
    if (accept (in, "*")) {
        result = subscript (in, unary (in), (value){0});
    } else if (accept (in, "&")) {
        result = (operand){.value = address_of (in, unary (in))};
    } else if (pxi_token_is_among (peek (in, 0), "++ --")) {
        const pxi_token *operation = take (in);
        result = increment (in, unary (in), operation);
    } else {
        result = postfix (in, primary (in));
    }
    in->depth--;
    return result;
}

static bool is_assignment (const pxi_token *token)
{
    return token->text[token->size - 1] == '=' && !pxi_token_is_among (token, "== != <= >=");
}

/* Read operands and binary operators. The definitions of an ambiguous macro have no operator between them. */
static operand arithmetic (interpreter *in)
{
    const control outer = in->control;
    operand result = unary (in);
    while (!pxi_token_is_any (peek (in, 0), ")]},;:?") && !is_assignment (peek (in, 0))) {
        const pxi_token *next = peek (in, 0);
        if (!pxi_token_is_word (next) && !pxi_token_is_any (next, "({"))
            result.value = combine (result.value, symbol (take (in)));
        in->has_compared |= pxi_token_is_among (next, "== != < > <= >= !");
        if (pxi_token_is_among (next, "&& ||"))
            enter_branch (in, result.value.is_loaded);
        result = (operand){.value = combine (result.value, unary (in).value)};
    }
    in->control = outer;
    return result;
}

static value choice (interpreter *in, value condition)
{
    const control outer = in->control;
    enter_branch (in, condition.is_loaded);
    const value first = expression (in).value;
    expect (in, ":");
    enter_branch (in, condition.is_loaded);
    value result = either (first, assignment (in).value);
    result.is_loaded |= condition.is_loaded;
    in->control = outer;
    return result;
}

static operand assignment (interpreter *in)
{
    operand result = arithmetic (in);
    in->depth++;
    if (accept (in, "?")) {
        result = (operand){.value = choice (in, result.value)};
    } else if (is_assignment (peek (in, 0))) {
        const pxi_token *operation = take (in);
        operand source = assignment (in);
        if (operation->size > 1)
            source = (operand){.value = combine (result.value, source.value)};
        assign (in, result, source);
        result = source;
    }
    in->depth--;
    return result;
}

/* ---- statements ------------------------------------------------------------------------------ */

static value condition (interpreter *in)
{
    expect (in, "(");
    const value result = expression (in).value;
    expect (in, ")");
    return result;
}

static void run_block (interpreter *in)
{
    const size_t n_variables = in->n_variables;
    while (!pxi_token_is (peek (in, 0), "}"))
        statement (in);
    take (in);
    in->n_variables = n_variables;
}

/* Run `if` or `switch`. A `continue` under a guard also guards the rest of the loop's body, and a `return` the rest of
 * a function that the kernel calls. */
static void run_branches (interpreter *in, bool is_switch)
{
    const value tested = condition (in);
    const bool is_guard = tested.is_loaded;
    const control outer = in->control;
    const uint32_t guarding = in->call.first_variable > OBJECTS ? CONTINUES | RETURNS : CONTINUES;
    in->control.in_switch |= is_switch;
    in->control.condition = tested.formula;
    enter_branch (in, is_guard);
    statement (in);
    in->control.condition = outer.condition;
    if (!is_switch && accept (in, "else")) {
        enter_branch (in, is_guard);
        statement (in);
    }
    const pxi_token *guard = in->jumps & guarding ? in->control.guard : outer.guard;
    in->control = outer;
    in->control.guard = guard;
}

/* Repeat the body that begins here. `test` NULL = the condition follows the body; `step` may be NULL. */
static void repeat (interpreter *in, const pxi_token *test, const pxi_token *step, bool is_guard)
{
    const pxi_token *body = in->at, *end;
    const control outer = in->control;
    const uint32_t outer_jumps = in->jumps;
    size_t first_changed = in->first_changed;
    bool was_guard;
    in->loop_depth++;
    do {
        was_guard = is_guard;
        in->first_changed = SIZE_MAX;
        in->jumps = 0;
        in->at = body;
        in->control = (control){.guard = outer.guard};
        enter_branch (in, is_guard);
        in->control.loop_guard = in->control.guard;
        statement (in);
        in->control.guard = in->control.loop_guard;
        if (!test) {
            expect (in, "while");
            is_guard |= condition (in).is_loaded;
            accept (in, ";");
        }
        end = in->at;
        if (step) {
            in->at = step;
            in->control.in_step = true;
            expression (in);
            in->control.in_step = false;
        }
        if (test) {
            in->at = test;
            is_guard |= expression (in).value.is_loaded;
        }
        is_guard |= (in->jumps & (BREAKS | RETURNS)) != 0;
        first_changed = pxi_min (first_changed, in->first_changed);
    } while (!in->has_failed && (in->first_changed < in->n_variables || is_guard != was_guard));
    in->loop_depth--;
    in->at = end;
    in->control = outer;
    in->jumps = outer_jumps | (in->jumps & RETURNS);
    in->first_changed = first_changed;
}

/* Within an outermost loop, the earlier values of a counter that it initializes do not matter. In an inner one, the
 * repetitions would not end. */
static void run_loop (interpreter *in, bool is_for)
{
    const size_t n_variables = in->n_variables;
    const pxi_token *closing = pxi_tokens_closing (in->at, in->end);
    expect (in, "(");
    variable *counter =
        is_for && pxi_token_is (peek (in, 1), "=") ? find_variable (in, peek (in, 0)) : NULL;
    const variable before = counter ? *counter : (variable){0};
    if (counter && !in->loop_depth)
        counter->is_set = false;
    if (is_for)
        statement (in);
    const pxi_token *test = in->at;
    const bool is_guard = expression (in).value.is_loaded;
    const pxi_token *step = accept (in, ";") ? in->at : NULL;
    in->at = closing;
    expect (in, ")");
    repeat (in, test, step, is_guard);
    if (before.is_set && before.branch != in->control.branch) {
        counter->value = either (counter->value, before.value);
        counter->value.is_loaded |= in->control.guard && in->control.guard != before.guard;
        counter->guard = before.guard;
    }
    in->n_variables = n_variables;
}

static void jump (interpreter *in, const pxi_token *word)
{
    value result = expression (in).value;
    variable *returned = &in->call.result;
    const uint32_t kind = pxi_token_is (word, "return")     ? RETURNS
                          : pxi_token_is (word, "continue") ? CONTINUES
                          : in->control.in_switch           ? 0
                                                            : BREAKS;
    in->has_failed |= pxi_token_is (word, "goto");
    in->jumps |= in->control.guard != in->control.loop_guard ? kind : 0;
    expect (in, ";");
    if (kind != RETURNS)
        return;
    result.is_loaded |= in->control.guard != in->call.guard;
    returned->value = returned->is_set ? either (returned->value, result) : result;
    returned->is_set = true;
}

/* As an expression, `a * b` would have no effect. */
static bool is_declaration (interpreter *in)
{
    const pxi_token *first = peek (in, 0), *second = peek (in, 1);
    return pxi_token_is_word (first) &&
           (pxi_token_is_word (second) || pxi_token_is_any (second, "*{"));
}

static void run_declaration (interpreter *in)
{
    do {
        const operand place = declare (in, false);
        if (accept (in, "="))
            assign (in, place, assignment (in));
    } while (accept (in, ","));
    expect (in, ";");
}

static void statement (interpreter *in)
{
    const pxi_token *first = peek (in, 0);
    in->depth++;
    if (accept (in, "{")) {
        run_block (in);
    } else if (pxi_token_is_among (first, "if switch")) {
        run_branches (in, pxi_token_is (take (in), "switch"));
    } else if (pxi_token_is_among (first, "case default")) {
        while (!pxi_token_is_any (take (in), ":}"))
            continue;
        enter_branch (in, in->control.guard != NULL);
    } else if (pxi_token_is_among (first, "for while")) {
        run_loop (in, pxi_token_is (take (in), "for"));
    } else if (accept (in, "do")) {
        repeat (in, NULL, NULL, false);
    } else if (pxi_token_is_among (first, "return break continue goto")) {
        jump (in, take (in));
    } else if (is_declaration (in)) {
        run_declaration (in);
    } else {
        expression (in);
        expect (in, ";");
    }
    in->depth--;
}
/* NOLINTEND(misc-no-recursion) */

/* ---- the kernel ------------------------------------------------------------------------------ */

static void run_kernel (interpreter *in, const char *kernel, uint32_t buffers)
{
    operand arguments[PX_KERNEL_ARGS_MAX] = {0};
    for (uint32_t i = 0; i < PX_KERNEL_ARGS_MAX; i++)
        arguments[i].value = buffers >> i & 1 ? (value){.targets = UINT64_C (1) << i}
                                              : (value){.formula = pxi_mix64 (i + 1)};
    for (size_t i = 0; i < in->n_functions; i++) {
        if (pxi_token_is (in->functions[i], kernel))
            run_function (in, in->functions[i], arguments, PX_KERNEL_ARGS_MAX);
    }
    for (uint32_t i = 0; i < PX_KERNEL_ARGS_MAX; i++)
        in->found.by_global_id |= (uint32_t)is_global_id (in->found.formulas[i]) << i;
}

px_err pxi_accesses_find (pxi_token_span code, const char *kernel, uint32_t buffers,
                          pxi_accesses *accesses)
{
    interpreter *in = calloc (1, sizeof *in);
    if (!in)
        return PX_ENOMEM;
    in->at = code.first;
    in->end = code.end;
    in->n_objects = PX_KERNEL_ARGS_MAX;
    in->n_variables = OBJECTS;
    for (const pxi_token *name; !in->has_failed && (name = pxi_tokens_next_function (&code));) {
        in->functions[in->n_functions++] = name;
        in->has_failed = in->n_functions == FUNCTIONS_MAX;
    }
    run_kernel (in, kernel, buffers);
    const px_err err = in->has_failed ? PX_EINVAL : PX_OK;
    *accesses = in->found;
    free (in);
    return err;
}
