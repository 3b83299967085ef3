/* The text is read anew each time, because only jobs with a need pay, and a need has few words. What another peer sends
 * may be anything: no host fits what is not a word. */
#include "core/need.h"

#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "base/prng.h"

#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define DIGITS "0123456789"

typedef enum relation { NO_RELATION, EQUAL, UNEQUAL, LESS, AT_MOST, MORE, AT_LEAST } relation;

typedef struct piece { /* of a text */
    const char *at;
    size_t size;
} piece;

typedef struct need_word {
    piece all, name, value;
    relation relation;
} need_word;

/* ---- reading -------------------------------------------------------------------------------- */

static relation read_relation (const char *at, size_t *size)
{
    static const struct {
        const char *text;
        relation relation;
    } all[] = {{"!=", UNEQUAL}, {"<=", AT_MOST}, {">=", AT_LEAST},
               {"=", EQUAL},    {"<", LESS},     {">", MORE}};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        *size = strlen (all[i].text);
        if (strncmp (at, all[i].text, *size) == 0)
            return all[i].relation;
    }
    *size = 0;
    return NO_RELATION;
}

/* Take the next word. False = there is none. */
static bool next_word (const char **at, need_word *word)
{
    size_t size;
    *at += strspn (*at, " ");
    word->all = (piece){*at, strcspn (*at, " ")};
    word->name = (piece){*at, strspn (*at, LETTERS DIGITS "_.-")};
    word->relation = read_relation (*at + word->name.size, &size);
    word->value = (piece){*at + word->name.size + size, word->all.size - word->name.size - size};
    *at += word->all.size;
    return word->all.size > 0;
}

static char lower (char c)
{
    return c >= 'A' && c <= 'Z' ? (char)(c - 'A' + 'a') : c;
}

static bool is_same (piece a, piece b)
{
    size_t at = 0;
    while (at < a.size && at < b.size && lower (a.at[at]) == lower (b.at[at]))
        at++;
    return at == a.size && at == b.size;
}

static piece piece_of (const char *text)
{
    return (piece){text, strlen (text)};
}

/* ---- numbers -------------------------------------------------------------------------------- */

enum { PARTS_MAX = 4, PART_DIGITS_MAX = 18, SIZE_DIGITS_MAX = 6 };

typedef struct number {
    uint64_t parts[PARTS_MAX]; /* 2.36 has two; 1.5G is one, in bytes */
} number;

static unsigned shift_of (char unit)
{
    static const char units[] = "kmgt";
    const char *at = unit ? strchr (units, lower (unit)) : NULL;
    return at ? 10 * (unsigned)(at - units + 1) : 0;
}

/* Up to three decimals count. */
static bool read_size (piece text, unsigned shift, number *to)
{
    uint64_t units = 0, thousandths = 0;
    size_t whole = 0;
    while (whole < text.size && text.at[whole] != '.')
        units = 10 * units + (uint64_t)(text.at[whole++] - '0');
    for (size_t at = whole + 1; at <= whole + 3; at++)
        thousandths = 10 * thousandths + (at < text.size ? (uint64_t)(text.at[at] - '0') : 0);
    *to = (number){{(units << shift) + (thousandths << shift) / 1000}};
    return whole <= SIZE_DIGITS_MAX;
}

static bool read_number (piece text, number *to)
{
    unsigned shift = text.size ? shift_of (text.at[text.size - 1]) : 0;
    size_t part = 0, digits = 0;
    text.size -= shift > 0;
    *to = (number){0};
    for (size_t i = 0; i < text.size; i++) {
        bool is_dot = text.at[i] == '.';
        if (is_dot ? !digits || ++part == PARTS_MAX
                   : !strchr (DIGITS, text.at[i]) || digits == PART_DIGITS_MAX)
            return false;
        digits = is_dot ? 0 : digits + 1;
        if (!is_dot)
            to->parts[part] = 10 * to->parts[part] + (uint64_t)(text.at[i] - '0');
    }
    return digits && (!shift || (part <= 1 && read_size (text, shift, to)));
}

static int compare (const number *a, const number *b)
{
    size_t at = 0;
    while (at < PARTS_MAX - 1 && a->parts[at] == b->parts[at])
        at++;
    return a->parts[at] < b->parts[at] ? -1 : a->parts[at] > b->parts[at];
}

/* ---- facts ---------------------------------------------------------------------------------- */

/* Return the values of a fact; size 0 = the host has none. */
static piece find_fact (const char *facts, piece name)
{
    for (const char *line = facts; *line; line += strcspn (line, "\n"), line += *line == '\n') {
        size_t size = strcspn (line, "=\n");
        if (line[size] == '=' && is_same ((piece){line, size}, name))
            return (piece){line + size + 1, strcspn (line + size + 1, "\n")};
    }
    return (piece){facts, 0};
}

static bool next_value (piece *values, piece *value)
{
    while (values->size && *values->at == ' ')
        *values = (piece){values->at + 1, values->size - 1};
    *value = (piece){values->at, 0};
    while (value->size < values->size && value->at[value->size] != ' ')
        value->size++;
    *values = (piece){values->at + value->size, values->size - value->size};
    return value->size > 0;
}

static bool holds (relation how, piece has, piece wanted)
{
    number a, b;
    bool are_numbers = read_number (has, &a) && read_number (wanted, &b);
    int order = are_numbers ? compare (&a, &b) : 0;
    switch (how) {
    case EQUAL:
    case UNEQUAL: /* true here says that it does not hold */
        return are_numbers ? order == 0 : is_same (has, wanted);
    case LESS:
        return are_numbers && order < 0;
    case AT_MOST:
        return are_numbers && order <= 0;
    case MORE:
        return are_numbers && order > 0;
    case AT_LEAST:
        return are_numbers && order >= 0;
    case NO_RELATION:
        break;
    }
    return false;
}

static bool fits (const need_word *word, const char *facts)
{
    piece values = find_fact (facts, word->name), value;
    bool any = false;
    while (next_value (&values, &value))
        any |= holds (word->relation, value, word->value);
    return word->relation == UNEQUAL ? !any : any;
}

/* of a word that does not hold at all: a host without the fact, another name */
enum { WHOLE = 1000 };

/* Return by how much the better number misses the other, in thousandths. */
static uint64_t shortfall (const need_word *word, const char *facts)
{
    number has, wanted;
    if (!read_number (find_fact (facts, word->name), &has) || !read_number (word->value, &wanted))
        return WHOLE + 1;
    uint64_t small = has.parts[0], large = wanted.parts[0];
    if (word->relation == LESS || word->relation == AT_MOST) {
        small = wanted.parts[0];
        large = has.parts[0];
    }
    uint64_t step = large / WHOLE + 1;
    return small < large ? (large - small) / step * WHOLE / (large / step + 1) + 1 : 1;
}

uint64_t pxi_need_distance (const char *need, const char *facts)
{
    uint64_t distance = 0;
    need_word word;
    for (const char *at = need; next_word (&at, &word);) {
        if (!fits (&word, facts))
            distance += WHOLE * WHOLE + shortfall (&word, facts);
    }
    return distance;
}

/* ---- words for people ----------------------------------------------------------------------- */

/* Large numbers as sizes: 16777216000 is 15.6G. */
static int print_value (char *to, size_t size, piece value)
{
    number has;
    static const char units[] = "KMGT";
    bool is_whole = read_number (value, &has) && !memchr (value.at, '.', value.size);
    if (!is_whole || has.parts[0] < UINT64_C (1) << 20)
        return snprintf (to, size, "%.*s", (int)value.size, value.at);
    unsigned unit = 0;
    while (unit < 3 && has.parts[0] >> (10 * (unit + 2)))
        unit++;
    uint64_t tenths = (has.parts[0] >> (10 * unit)) * 10 >> 10;
    return snprintf (to, size, "%u.%u%c", (unsigned)(tenths / 10), (unsigned)(tenths % 10),
                     units[unit]);
}

/* Return the length of what did not hold of a word. */
static int explain_word (const need_word *word, const char *facts, char *to, size_t size)
{
    piece values = find_fact (facts, word->name), value;
    bool is_one = values.size && !memchr (values.at, ' ', values.size);
    if (!values.size)
        return snprintf (to, size, "no %.*s", (int)word->name.size, word->name.at);
    if (!is_one && word->relation != UNEQUAL)
        return snprintf (to, size, "no %.*s", (int)word->all.size, word->all.at);
    value = is_one ? values : word->value;
    int length = snprintf (to, size, "%.*s=", (int)word->name.size, word->name.at);
    if (length > 0 && (size_t)length < size)
        length += print_value (to + length, size - (size_t)length, value);
    return length;
}

void pxi_need_explain (const char *need, const char *facts, char *text, size_t size)
{
    size_t length = 0;
    need_word word;
    text[0] = 0;
    for (const char *at = need; next_word (&at, &word) && length + 3 < size;) {
        if (fits (&word, facts))
            continue;
        if (length)
            length += (size_t)snprintf (text + length, size - length, ", ");
        length += (size_t)explain_word (&word, facts, text + length, size - length);
    }
}

uint64_t pxi_need_key (const char *need)
{
    const uint64_t key = pxi_mix_text (1, need);
    return key ? key : 1;
}

uint64_t pxi_need_rank (const char *name, bool is_guest)
{
    return is_guest ? 0 : 1 + pxi_need_key (name) % UINT64_C (999999999999999);
}

bool pxi_need_excludes (const char *need, const char *name, bool is_guest)
{
    char facts[2 * PXI_ATTRIBUTE_SIZE];
    need_word word;
    snprintf (facts, sizeof facts, "name=%s\n" PXI_NEED_RANK "=%llu\n", name,
              (unsigned long long)pxi_need_rank (name, is_guest));
    for (const char *at = need; *name && next_word (&at, &word);) {
        if (find_fact (facts, word.name).size && !fits (&word, facts))
            return true;
    }
    return false;
}

/* ---- checking ------------------------------------------------------------------------------- */

typedef enum fact_kind { ATTRIBUTE, NUMBER, TEXT } fact_kind;

static const struct {
    const char *name;
    bool is_number;
} known[] = {
#define KNOWN(name, is_number, meaning) {#name, is_number},
    PXI_NEED_FACTS (KNOWN)
#undef KNOWN
};
#define FACT_NAME(name, is_number, meaning) " " #name
#define FACT_NAMES PXI_NEED_FACTS (FACT_NAME)

static fact_kind kind_of (piece name)
{
    for (size_t i = 0; i < sizeof known / sizeof *known; i++) {
        if (is_same (piece_of (known[i].name), name))
            return known[i].is_number ? NUMBER : TEXT;
    }
    return ATTRIBUTE;
}

bool pxi_need_is_measured (const char *name)
{
    return kind_of (piece_of (name)) != ATTRIBUTE;
}

static piece without_first (piece text, size_t n)
{
    return (piece){text.at + n, text.size - n};
}

/* Return whether one letter too many, too few or wrong makes one of the other. */
static bool is_slip (piece a, piece b)
{
    while (a.size && b.size && lower (*a.at) == lower (*b.at)) {
        a = without_first (a, 1);
        b = without_first (b, 1);
    }
    bool are_swapped = a.size > 1 && b.size > 1 && lower (a.at[0]) == lower (b.at[1]) &&
                       lower (a.at[1]) == lower (b.at[0]) &&
                       is_same (without_first (a, 2), without_first (b, 2));
    return are_swapped ||
           (a.size && b.size && is_same (without_first (a, 1), without_first (b, 1))) ||
           (a.size && is_same (without_first (a, 1), b)) ||
           (b.size && is_same (a, without_first (b, 1)));
}

/* Return the measured fact that was probably meant; NULL = none. Attributes have no such names. */
static const char *meant_by (piece name)
{
    for (size_t i = 0; i < sizeof known / sizeof *known; i++) {
        if (strlen (known[i].name) > 2 && is_slip (piece_of (known[i].name), name))
            return known[i].name;
    }
    return NULL;
}

static bool refuse (const need_word *word, const char *what, char *why)
{
    pxi_fail (PX_EINVAL, why,
              "'%.*s': %s. Expected terms such as memory>=4G or gpu=a100 (operators: = != < <= > "
              ">=); the built-in names are%s; other names are set with peerd --attribute",
              (int)(word->all.size < PXI_ATTRIBUTE_SIZE ? word->all.size : PXI_ATTRIBUTE_SIZE),
              word->all.at, what, FACT_NAMES);
    return false;
}

static bool check_word (const need_word *word, char *why)
{
    char what[PXI_ATTRIBUTE_SIZE];
    number ignored;
    fact_kind kind = kind_of (word->name);
    const char *meant = kind == ATTRIBUTE ? meant_by (word->name) : NULL;
    if (!word->name.size)
        return refuse (word, "does not begin with a name", why);
    if (word->relation == NO_RELATION)
        return refuse (word, "has no operator", why);
    if (!word->value.size)
        return refuse (word, "has no value", why);
    if (word->name.size >= PXI_ATTRIBUTE_SIZE || word->value.size >= PXI_ATTRIBUTE_SIZE)
        return refuse (word, "is too long", why);
    if (strcspn (word->value.at, "=<>!") < word->value.size)
        return refuse (word, "has two operators", why);
    if (meant) {
        snprintf (what, sizeof what, "unknown name; did you mean %s?", meant);
        return refuse (word, what, why);
    }
    bool is_order = word->relation != EQUAL && word->relation != UNEQUAL;
    if (kind == TEXT && is_order)
        return refuse (word, "this property is not a number, so it allows only = and !=", why);
    if ((kind == NUMBER || is_order) && !read_number (word->value, &ignored))
        return refuse (word, "its value is not a number or size", why);
    return true;
}

static bool is_printable (const char *text)
{
    for (; *text; text++) {
        if ((unsigned char)*text < ' ' || *text == 0x7f)
            return false;
    }
    return true;
}

bool pxi_need_check (const char *need, char *why)
{
    need_word word;
    const char *at = need;
    bool any = false;
    if (strlen (need) >= PXI_NEED_SIZE || !is_printable (need)) {
        pxi_fail (PX_EINVAL, why, "expected at most %d characters, in one line", PXI_NEED_SIZE - 1);
        return false;
    }
    for (; next_word (&at, &word); any = true) {
        if (!check_word (&word, why))
            return false;
    }
    return any || refuse (&word, "is empty", why);
}

bool pxi_need_check_attribute (const char *text, char *why)
{
    need_word word;
    const char *at = text, *fault = NULL, *meant;
    bool is_word = next_word (&at, &word) && word.all.at == text && !*at && is_printable (text);
    if (!is_word || !word.name.size || word.relation != EQUAL || !word.value.size ||
        strcspn (word.value.at, "=<>!") < word.value.size)
        fault = "expected NAME=VALUE without spaces, such as gpu=a100";
    else if (word.name.size >= PXI_ATTRIBUTE_SIZE || word.value.size >= PXI_ATTRIBUTE_SIZE)
        fault = "the name or the value is longer than 63 characters";
    else if (kind_of (word.name) != ATTRIBUTE)
        fault = "this name is reserved for a built-in property, which peers measure themselves";
    else if ((meant = meant_by (word.name)))
        fault = "the name is too similar to a built-in name: choose another";
    if (fault)
        pxi_fail (PX_EINVAL, why, "'%.64s': %s. The built-in names are%s", text, fault, FACT_NAMES);
    return !fault;
}

static bool has_word (const char *need, const char *word, size_t size)
{
    for (size_t n; *(need += strspn (need, " ")); need += n) {
        n = strcspn (need, " ");
        if (n == size && memcmp (need, word, size) == 0)
            return true;
    }
    return false;
}

bool pxi_need_includes (const char *need, const char *other)
{
    for (size_t size; *(other += strspn (other, " ")); other += size) {
        size = strcspn (other, " ");
        if (strncmp (other, "name!=", strlen ("name!=")) != 0 && !has_word (need, other, size))
            return false;
    }
    return true;
}
