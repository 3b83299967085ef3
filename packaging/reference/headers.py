"""Reads a public header: its comments, and what each of them documents."""

from __future__ import annotations

import dataclasses
import pathlib
import re

# Guards of headers, and what declarations are made with.
INTERNAL = re.compile(r'#define (?:PEEREXEC_\w*H|PX_API|PX_PRINTF|PX_INLINE|PX_EXTERN_C)\b|extern const')
DECLARATION = re.compile('|'.join([
    r'^#define (?:[^\n]*\\\n)*[^\n]*$',  # a macro goes on behind backslashes
    r'^(?:typedef|struct|enum)\b[^{};]*\{(?:[^{}]|\{[^{}]*\})*\}[^;]*;',
    r'^(?:typedef|PX_API|extern)\b[^{};]*;',
    r'^(?:PX_INLINE|static|__attribute__)\b[^{};]*\{.*?^\}']), re.M | re.S)
TAGS = ('Units', 'Ownership', 'Errors', 'Threads', 'Since')


@dataclasses.dataclass
class Entry:
    """A comment with the declarations that follow it, up to the next comment."""
    comment: str
    is_documented: bool  # by a comment that begins with two stars
    declarations: list[str]

    def names(self) -> list[str]:
        """Functions and macros with parameters, then types of functions."""
        ordered = sorted(self.declarations, key=lambda text: text.startswith('typedef'))
        return [name for text in ordered for name in [callable_name(text)] if name]

    def types(self) -> list[str]:
        return [found[1] for text in self.declarations
                for found in [re.search(r'(?:\}|^typedef struct \w+)\s*(px_\w+);$', text)] if found]

    def text(self) -> str:
        """Return the comment's text up to its first tag."""
        return re.split(r'^(?:%s):' % '|'.join(TAGS), self.comment, maxsplit=1, flags=re.M)[0].strip('\n')

    def tags(self) -> list[tuple[str, str]]:
        return re.findall(r'^(%s): *((?:.*\n?)(?: .*\n?)*)' % '|'.join(TAGS), self.comment, re.M)


@dataclasses.dataclass
class Header:
    name: str
    about: str  # its first comment
    entries: list[Entry]


def callable_name(declaration: str) -> str | None:
    if declaration.startswith('typedef'):
        found = re.match(r'typedef [^{};]*?(\w+) \([^{}]*\);$', declaration, re.S)
    else:
        found = re.match(r'#define (\w+)\(', declaration) or re.match(r'[^{};]*?\b(px_\w+)\s*\(', declaration)
    return found[1] if found else None


def plain(comment: str) -> str:
    """A comment without its stars."""
    lines = re.sub(r'^/\*+ ?|\s*\*/$', '', comment).split('\n')
    return '\n'.join([lines[0]] + [re.sub(r'^ \* {0,%d}' % (2 if comment.startswith('/**') else 1), '', line)
                                   for line in lines[1:]])


def shown(declaration: str) -> str:
    """A declaration as callers need it: without bodies and attributes."""
    if declaration.startswith('#define'):
        macro = re.match(r'#define \w+\([^)]*\)', declaration)
        return re.sub(r'^#define ', '', macro[0]) if macro else declaration
    if not declaration.startswith(('typedef', 'struct', 'enum')):
        declaration = re.sub(r'\n?\{.*', ';', declaration, flags=re.S)
    declaration = re.sub(r'\s*__attribute__ \(\(.*?\)\)\s*|\s*PX_PRINTF \(.*?\)', '', declaration, flags=re.S)
    return re.sub(r'^(PX_API|PX_INLINE|static) ', '', declaration)


def declarations_of(code: str) -> list[str]:
    code = re.sub(r'^#ifdef __cplusplus\n(?:extern "C" \{|\})\n#endif$', '', code, flags=re.M)
    code = re.sub(r'^\s*#\s*(?:include|if|ifdef|ifndef|endif|else|elif|undef)\b.*$', '', code, flags=re.M)
    declarations, ends_at = [], 0
    for match in DECLARATION.finditer(code):
        if ends_at and callable_name(match[0]) and '\n\n' in code[ends_at:match.start()]:
            continue  # the comment is not about this one
        if not INTERNAL.match(match[0]):
            declarations.append(match[0].strip())
        ends_at = match.end() if callable_name(match[0]) else ends_at
    return declarations


def read(path: pathlib.Path) -> Header:
    text = path.read_text(encoding='utf-8')
    pieces = re.split(r'^(/\*.*?\*/)[ ]*$', text, flags=re.M | re.S)
    entries = [Entry(plain(comment), comment.startswith('/**'), declarations_of(code))
               for comment, code in zip(pieces[1::2], pieces[2::2])]
    return Header(path.name, entries[0].comment, [entries[0], *(entry for entry in entries[1:] if entry.declarations)])
