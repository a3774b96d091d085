"""Locates passwords in any text by their form: in a URL or a DSN, after a name, or after an option.

The text may be a message or a log, but also JSON, HTML, XML or source code. There are three rules:

1. A span never includes a quote, an escaped quote or a tag, so replacing it leaves a document well-formed. Only
   `find_in_output` breaks this rule, for text that is not yet part of a document.
2. A span and its context lie within one line, so a stream can be masked line by line.
3. Everything stored or printed passes through here. A pattern therefore runs only where a substring search has found
   one of its markers.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from typing import NamedTuple

from cluster import secret_forms

#: A name that `secret_forms.is_clear` accepts contains one of these, in some case.
_NAME_MARKERS = (
    *(b"pass", b"pw", b"secret", b"masterauth", b"cli_auth"),
    *(b"_key", b"-key", b".key", b"apikey", b"accesskey", b"_token", b"-token", b".token", b"htoken", b"stoken"),
)
_NAME_CHARACTERS = b"abcdefghijklmnopqrstuvwxyz0123456789_.-"
_NAME_LENGTH_MAX = 80

_TAG = r"</|<[a-z]+[ >/]"
_ESCAPED_QUOTE = r"""\\+["']|&(?:quot|apos|\#34|\#39|\#x27);"""
_QUOTE = rf"""(?:["']|{_ESCAPED_QUOTE})"""
#: Backslashes are taken in pairs, so that a span cannot end inside an escape sequence.
_BARE_CHARACTER = rf"""(?!{_TAG}|{_ESCAPED_QUOTE})(?:[^\s"'\\]|\\[^\s"'n])"""
#: In JSON and HTML, a quote that ends a string is never followed by a letter.
_LOGIN_CHARACTER = rf"""(?:(?!{_TAG})(?:[^\s"\\]|\\[^\s"n])|\\*"(?=\w))"""
_QUOTED = rf"(?P<quote>{_QUOTE})(?P<quoted>(?:(?!(?P=quote)|{_TAG})(?:[^\n\\]|\\.)){{1,500}})(?P=quote)"
#: The next setting of a query or a connection string. Only plain words form a name with spaces, such as `User Id`.
_NEXT_SETTING = r"[&;,](?:amp;)? ?(?:\w+|[A-Za-z ]+)="
_INNER_QUOTE = r"""(?<=\w)\\*["'](?=\w)"""
_BARE = rf"(?![=-])(?P<bare>(?:(?!{_NEXT_SETTING})(?:{_BARE_CHARACTER}|{_INNER_QUOTE})){{1,500}})"
_BEFORE_HOST = r"""[^\s,;"'<@]{0,200}@"""

_LOGINS = {
    b"@": (
        # A port is no password, whatever follows it. The last @ ends a password.
        rf"""(?:://|:\\/\\/)[^/\s:@"'<]{{0,200}}:(?!\d+[/,;?<\\)\]'"])({_LOGIN_CHARACTER}{{1,500}}?)@(?!{_BEFORE_HOST})""",
        r"""://[\w.-]{0,200}:(?!\d+\b)([^\s@/"'<\\]{1,60}(?: [^\s@/"'<\\]{1,60}){1,3})@""",  # with spaces
        r"://(?=[\w-]*\d)([\w-]{16,500})@",  # a token in the place of the user
    ),
    b"@tcp": (rf":(?<=[\w.-]:)(?!//)((?:(?!:){_LOGIN_CHARACTER}){{1,500}}?)@tcp[46]?\(",),  # Go's MySQL driver
    b"@unix(": (rf":(?<=[\w.-]:)(?!//)((?:(?!:){_LOGIN_CHARACTER}){{1,500}}?)@unix\(",),
    b"jdbc:oracle:": (rf"jdbc:oracle:\w+:\w+/({_LOGIN_CHARACTER}{{1,500}}?)@",),
    b"%40": (r"(?i)%3A(?:%2F%2F|//)[\w.~-]{0,200}%3A(?!\d+%2F)([\w.~%+-]{1,500})%40",),  # a URL inside a URL
}
_WORD_BREAK = rf"(?:{_QUOTE},)? +{_QUOTE}?"
_ARGUMENT = rf"((?:{_BARE_CHARACTER}){{1,500}})"
_COMMANDS = {
    b"-cli": (rf"(?:redis|valkey)-cli\b[^\n]{{0,200}}?[ \"';]-a{_WORD_BREAK}{_ARGUMENT}",),
    b"mysql": (rf"mysql(?:admin|dump)?(?:{_QUOTE},)? [^\n]{{0,200}}?(?<=[ \"';])-p(?!\d+\b){_ARGUMENT}",),
    b"mariadb": (rf"mariadb(?:-admin|-dump)?(?:{_QUOTE},)? [^\n]{{0,200}}?(?<=[ \"';])-p(?!\d+\b){_ARGUMENT}",),
    b"-u": (rf"-u(?<![\w.]-u)(?:ser)?(?:=|{_WORD_BREAK})[A-Za-z][\w.-]*:(?!//){_ARGUMENT}",),
    b"authorization": (rf"(?i)authorization{_QUOTE}?[:=] ?{_QUOTE}?(?:bearer|basic) ([\w.~+/=-]{{8,}})",),
}
#: These are compiled at their first use, since most commands print no marker.
_FORMS = _LOGINS | _COMMANDS
#: A text without any of these has no span.
ANY_MARKER = re.compile(b"|".join(map(re.escape, (*_FORMS, *_NAME_MARKERS))))

_NAME = re.compile(r"[\w.-]+")
#: What may follow a name. The first that matches decides.
_AFTER_NAME = {
    "quoted": re.compile(rf"(?:{_QUOTE}?(?: ?= ?|: ?| ?=> ?)| )[bru]?{_QUOTED}"),
    "element": re.compile(r">(?P<quoted>[^<\n]{1,500})</"),
    "assigned": re.compile(rf"={_BARE}"),
    "described": re.compile(rf"(?:: | = ){_BARE}"),
}
_AFTER_OPTION = re.compile(rf"{_QUOTE}?, ?{_QUOTED}|,? +{_BARE}")
_DIRECTIVES = ("requirepass", "masterauth")
#: In a connection string, the name of the password has no prefix.
_ODBC_NAMES = ("Pwd", "pwd")
_CLOSING = ".,:;)]}`"
_CREDENTIAL_WORD = re.compile(r"(?i)pass|pw|secret|token|key|cred")
_VARIABLE = re.compile(r"[A-Za-z]+|[A-Za-z0-9]*[_.][\w.]*")
#: A call or a subscript. Its value may end at the quote of an argument. `aB3(x9` is neither: its name has a digit, and
#: its bracket stays open.
_CALL = re.compile(r"(?:[A-Za-z]+|[A-Za-z0-9]*[_.][\w.]*)[(\[].*|[A-Za-z_][\w.]*[(\[](?:.*[)\]].?|.*[(\[=,])?")
_IN_OUTPUT = (
    re.compile(r"://[\w.-]{0,200}:(?!\d+\b)([^\s@]{1,200})@"),  # with quotes or tags
    re.compile(r"://[\w.-]{0,200}:(?=[^\s/@]*\d)([A-Za-z][^\s/@]{5,200})\Z"),  # cut off before its host
)


class Span(NamedTuple):
    """The offsets of a secret. It is not `certain` after a name such as REDIS_KEY, or if it may be a variable."""

    start: int
    end: int
    certain: bool = True


def find(text: str) -> list[Span]:
    """Return the secrets of a text. They may overlap."""
    lowered = text.encode("ascii", "replace").lower()  # unlike `str.lower`, this keeps every offset
    found = [*_in_forms(text, lowered), *_after_names(text, lowered)]
    return [span for span in found if _is_literal(text[span.start : span.end])]


def find_in_output(text: str) -> list[Span]:
    """Return the secrets of a program's raw output or message, where a URL's password may have any character."""
    found = find(text)
    if "://" in text:
        logins = (match for form in _IN_OUTPUT for match in form.finditer(text))
        found += (Span(*login.span(1)) for login in logins if _is_literal(login[1]))
    return found


def is_secret_field(name: str, value: str) -> bool:
    """Return whether a document's field holds a secret, judging by its name."""
    return _NAME.fullmatch(name) is not None and secret_forms.is_clear(name, value) and _is_literal(value)


def _is_literal(value: str) -> bool:
    """Return whether a value is the secret itself, and not a reference to it."""
    variable = re.fullmatch(r"\$([A-Za-z_]\w*)", value)
    if variable and (variable[1] in os.environ or _CREDENTIAL_WORD.search(value)):
        return False
    return secret_forms.is_value(value) and not re.search(r"[$#{]\{|^&lt;.*&gt;$", value)


def _in_forms(text: str, lowered: bytes) -> Iterator[Span]:
    for marker, forms in _FORMS.items():
        if marker in lowered:
            yield from (Span(*match.span(1)) for form in forms for match in re.finditer(form, text))


def _after_names(text: str, lowered: bytes) -> Iterator[Span]:
    for marker in _NAME_MARKERS:
        at = lowered.find(marker)
        while at >= 0:
            before = lowered[max(at - _NAME_LENGTH_MAX, 0) : at]
            start = at - len(before) + len(before.rstrip(_NAME_CHARACTERS))
            name = _NAME.match(text, start)
            assert name is not None
            if (span := _after(name)) is not None:
                yield span
            at = lowered.find(marker, name.end())


def _after(found: re.Match[str]) -> Span | None:
    """Return the span of the value that follows a name, if the name is that of a secret."""
    name, text = found[0], found.string
    in_connection_string = name.lower() == "pwd" and (name in _ODBC_NAMES or text.endswith(";", 0, found.start()))
    if not (in_connection_string or secret_forms.may_be_clear(name)):
        return None
    takes_argument = name.startswith("-") or name in _DIRECTIVES
    forms = {**_AFTER_NAME, "argument": _AFTER_OPTION} if takes_argument else _AFTER_NAME
    for kind, form in forms.items():
        if (match := form.match(text, found.end())) is not None:
            return _value(name, kind, match, certain=in_connection_string or secret_forms.names_credential(name))
    return None


def _value(name: str, kind: str, match: re.Match[str], *, certain: bool) -> Span | None:
    parts = match.groupdict()
    if parts.get("quoted"):
        start, value = match.start("quoted"), parts["quoted"]
    else:
        start, value = match.start("bare"), parts["bare"]
        if not value.endswith("}") or "{" not in value:
            value = value.rstrip(_CLOSING)
        if _is_prose_or_code(kind, value, match["bare"]):
            return None
    if not certain and not secret_forms.is_clear(name, value):
        return None
    may_be_variable = kind in ("assigned", "described") and _VARIABLE.fullmatch(value) is not None
    return Span(start, start + len(value), certain and not may_be_variable)


def _is_prose_or_code(kind: str, value: str, as_written: str) -> bool:
    """Return whether an unquoted value is as in `password: not set` or `connect(password=config.password)`."""
    if _CALL.fullmatch(as_written):
        return True
    in_expression = "." in value or as_written.endswith((",", ")"))
    if in_expression and re.fullmatch(r"[A-Za-z_.]+", value) and _CREDENTIAL_WORD.search(value):
        return True
    is_short = len(value) < secret_forms.CLEAR_LENGTH_MIN
    if kind == "described":
        return is_short or re.fullmatch(r"[A-Za-z_.]+", value) is not None
    return kind == "argument" and is_short and value.isalpha()
