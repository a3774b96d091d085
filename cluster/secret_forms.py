"""Recognizes secrets by the name of their variable, option or setting, or by their form.

There are two standards of proof. In a variable or a command line, a value is a secret on suspicion: a wrong suspicion
hides one value, and a missed password cannot be taken back. Logs, configuration files and the process's environment
are full of keys and tokens that are no secrets, in a lock service above all, so there only clear names count.
"""

from __future__ import annotations

import html
import os
import re
from collections.abc import Iterator, Mapping
from urllib.parse import unquote

#: A shorter value in the environment or a log is more likely a word than a credential.
CLEAR_LENGTH_MIN = 6
#: A secret may occur in a file by chance if it is very short, or if it is a plain word.
UNIQUE_LENGTH_MIN, WORD_LENGTH_MAX = 7, 12

_SUSPECT_NAME = re.compile("pass|pwd|pw(?![a-z])|secret|auth|cred|salt|private|cookie|licen[cs]e|signature|encrypt|dsn")
#: "Key" and "token" are a lock service's everyday words. Only at the end of a name do they say what the value is.
_KEY_WORD = re.compile("key|token")
_KEY_NAME = re.compile(r"(?:key|token)s?(?:[_.-]?(?:\d+|b64|base64|hex|pem|value|data))?$")
_DATA_KEY_NAME = re.compile(
    r"^-*keys?$|(?<![a-z])(?:lock|mutex|lease|fence|fencing|owner|leader|election|resource|counter|job|queue|cache|hot"
    r"|redis|partition|routing|shard|sort|idempotency|first|next|last|min|max)[_.-]?(?:key|token)s?(?:_?\d+)?$"
)
#: Unlike `orders-2024`, `sha256` or `WallClock`: a digit inside a word, capitals and digits, or a very long word.
_GENERATED = re.compile(r"(?=[^\W_]{7})(?:\d*[A-Za-z]+\d+[A-Za-z]|[a-z]*[A-Z][A-Za-z]*\d|[^\W_]{16})|-[\da-f]{12}")
_CLEAR_NAME = re.compile(
    r"(?:password|passwd|passphrase|(?<![a-z])pass|requirepass|masterauth|[_.-]pwd?|secret|secret_key_base|cli_auth"
    r"|(?:api|access|secret|private|encryption|signing|master|license)[_.-]?key"
    r"|(?:api|access|auth|admin|acl|bearer|refresh|http|management)[_.-]?token)(?:_?\d+)?$"
)
#: In the style of an environment variable, any key or token is a credential, except those of a lock.
_CLEAR_VARIABLE = re.compile(r"(?!.*(?:LOCK|LEASE|FENC|OWNER|LEADER|PUBLIC))[A-Z0-9_]+_(?:KEY|TOKEN)")
_HARMLESS_WORDS = re.compile(r"valkey|keydb|keyspace|keycloak|bypass|passive|author(?!iz)|cluster[_.-]token")
_SETTING_NAME = re.compile(
    r"[_.-](?:file|path|dir|mode|type|method|mechanisms?|algorithm|provider|backend|enabled?|required|prefix|ttl"
    r"|timeout|interval|ms|seconds|size|length|count|host|port|user|username)$"
)
_SWITCH = re.compile(r"(?i)|yes|no|true|false|on|off|none|null|0|1")
#: MAX_KEYS=100, TOKEN_LIFETIME=30s
_QUANTITY = re.compile(r"\d{1,5}|[\d.]{1,8}(?:ms|[smhd]|[kmg]i?b)", re.IGNORECASE)
#: Base64 may start with a slash too, but it has capitals and no dot.
_PATH = re.compile(r"\.{0,2}/(?:[a-z0-9_/-]*|[\w/-]*\.[\w./-]*)")
#: A variable that a shell or a template has yet to expand, or a value that is masked already.
_PLACEHOLDER = re.compile(r"\$+[{(].*|\$+[A-Z_][A-Z0-9_]*|\{.*\}|<.*>|%\(?\w*\)?s|.*\*\*\*.*")
_EXAMPLE = re.compile(r"(?i)\W*(?:(?:my|your|some|test|db)[_-]?)*(?:secret|pass|password)[_-]?(?:1|123\d*|here)?\W*")

_VALUE = r"""(?:\\?"([^"\n]+?)\\?"|'([^'\n]+)'|([^\s"'\\=-][^\s"']*))"""
#: Each is a lookahead, because one pair may hide another: `--opt=password=x`, `?user=a&password=b`.
_PAIRS = (
    re.compile(rf"""(?<![\w.-])(?=([\w.-]{{1,80}})\\?["']?(?:: ?| ?= ?){_VALUE})"""),
    re.compile(rf"""(?<![\w.-])(?=(--?[\w.-]{{2,80}}|requirepass|masterauth|auth-pass \S+)(?:\\?["'],)? +{_VALUE})"""),
)
_ELEMENT = re.compile(r"<([\w.-]{1,80})>([^<]{1,500})</\1>")
_LOGINS = (
    re.compile(r"""://[^/\s:@"']{0,200}:(?!\d+[/,;?])([^\s"]{1,500}?)@(?![^\s/,;"']*@)"""),
    re.compile(r"""(?<![\w.-])[\w.-]{1,80}:(?!//)([^\s"']{1,500}?)@(?:tcp[46]?|unix)\("""),  # Go's MySQL driver
    re.compile(r"jdbc:oracle:\w+:\w+/(\S{1,500})@"),
)
_SUSPECT_FORMS = (
    re.compile(r"://([^/\s:@]{8,})@"),  # a token in the place of the user
    re.compile(rf"(?:(?i:Bearer|Basic) |\s-a ){_VALUE}"),
    re.compile(r"\s(?:-u|--user)[ =][^\s:]+:(\S+)"),
    re.compile(r"(?:mysql|mariadb).*\s-p(\S+)"),
    # Most often -p gives a port, an address or a directory.
    re.compile(r"""\s-p ["']?(?![\w.-]*:\d|[\d.:]+/)(?=\S*\d)(?=\S*[A-Za-z])([^\s"'/]{8,})(?![^\s"'])"""),
    re.compile(r"(?s)(-----BEGIN [A-Z ]*PRIVATE KEY.*)"),
    re.compile(r"(?<![\w/.:+-])((?=[\w+-]*\d)(?=[\w+-]*[A-Za-z])[A-Za-z0-9+_]{24,}={0,2})"),  # a generated token
)


def is_suspect(name: str, value: str) -> bool:
    """Return whether a variable or an option may hold a secret, unlike AUTH_MODE=token or MAX_KEYS=100."""
    if is_clear(name, value):
        return True
    words = _HARMLESS_WORDS.sub("", name.lower())
    named = (_SUSPECT_NAME.search(words) or _is_secret_key(words, value)) and not _SETTING_NAME.search(words)
    return bool(named and is_value(value) and not _QUANTITY.fullmatch(value))


def is_clear(name: str, value: str) -> bool:
    """Return whether the name leaves no doubt that the value is a secret."""
    variable = _CLEAR_VARIABLE.fullmatch(name) and not (name.endswith("CLUSTER_TOKEN") or _QUANTITY.fullmatch(value))
    return bool((names_credential(name) or (variable and _is_secret_key(name.lower(), value))) and is_value(value))


def may_be_clear(name: str) -> bool:
    """Return whether `is_clear` accepts this name with some value."""
    return names_credential(name) or _CLEAR_VARIABLE.fullmatch(name) is not None


def _is_secret_key(name: str, value: str) -> bool:
    """Return whether a lower-case name and its value are as in gossip_key=x, unlike lock_key=k1 or key_clock=wall."""
    if _KEY_NAME.search(name) and not _DATA_KEY_NAME.search(name):
        return True
    return bool(_KEY_WORD.search(name) and _GENERATED.search(value))


def names_credential(name: str) -> bool:
    """Return whether a name is that of a credential in any spelling, unlike REDIS_KEY."""
    return _CLEAR_NAME.search(name.lower().partition(" ")[0]) is not None


def is_distinctive(secret: str) -> bool:
    """Return whether a secret is unlike a word, a name, a number and an example such as `password123`."""
    if _EXAMPLE.fullmatch(secret):
        return False
    mixed = re.search("[A-Za-z]", secret) and re.search(r"[\d!#%&*+=?@^~]", secret)
    return len(secret) >= (UNIQUE_LENGTH_MIN if mixed else WORD_LENGTH_MAX) and not secret.isdigit()


def in_variable(name: str, value: str) -> Iterator[str]:
    """Yield the suspected secrets in a variable's value."""
    if is_suspect(name, value):
        yield value
    yield from in_command(value)


def in_command(text: str) -> Iterator[str]:
    """Yield the suspected secrets in a command line or a connection string."""
    yield from _in_logins(text)
    yield from (value for name, value, _ in _pairs(text) if is_suspect(name, value))
    found = (group for form in _SUSPECT_FORMS for match in form.finditer(text) for group in match.groups() if group)
    yield from (one for one in found if is_value(one) and not _QUANTITY.fullmatch(one))


def in_environment(variables: Mapping[str, str]) -> Iterator[str]:
    """Yield the clear secrets in a process's environment."""
    for name, value in variables.items():
        # A variable may hold any text, such as a commit message, but also `host=db password=word`.
        words = (one for one in in_settings(value) if one.isalpha() and re.search(rf"={one}(?![^\s;&])", value))
        found = [value] if is_clear(name, value) else [*in_output(value), *words]
        yield from (one for one in found if len(one) >= CLEAR_LENGTH_MIN)


def in_settings(text: str) -> Iterator[str]:
    """Yield the clear secrets in a configuration file."""
    yield from _in_logins(text)
    yield from (value for name, value, _ in _pairs(text) if is_clear(name, value))
    yield from (html.unescape(value.strip()) for name, value in _ELEMENT.findall(text) if is_clear(name, value.strip()))


def in_output(text: str) -> Iterator[str]:
    """Yield the clear secrets in a log or a report, which may also quote code and sentences about passwords."""
    yield from _in_logins(text)
    for name, value, quoted in _pairs(text):
        if not quoted and _PLACEHOLDER.fullmatch(value.rstrip("}],")):  # as in `auth: {password: $PASSWORD}`
            continue
        prose_or_code = not quoted and re.fullmatch(r"[A-Za-z_.]+[,.:;)]*|[\w.]+[(\[].*", value)
        # An option or an environment variable is followed by its value, whatever that looks like.
        literal = not prose_or_code or (f"{name}={value}" in text and (name.isupper() or name.startswith("-")))
        if literal and len(value) >= CLEAR_LENGTH_MIN and is_clear(name, value):
            yield value


def is_value(text: str) -> bool:
    """Return whether a text can be a secret, unlike a switch, a path or a placeholder."""
    is_path = _PATH.fullmatch(text) or (text.startswith("/") and os.path.exists(text))
    return not (_SWITCH.fullmatch(text) or is_path or _PLACEHOLDER.fullmatch(text))


def _in_logins(text: str) -> Iterator[str]:
    for form in _LOGINS if "@" in text else ():
        for password in filter(is_value, form.findall(text)):
            yield from {password, unquote(password)}


def _pairs(text: str) -> Iterator[tuple[str, str, bool]]:
    """Yield each name with its value, and whether that was in quotes."""
    for form in _PAIRS:
        for match in form.finditer(text):
            name, double, single, bare = match.groups()
            if bare is None:
                yield name, double or single, True
                continue
            # In a connection string the next parameter ends the value. Elsewhere it may be a part of it.
            first = re.split(r"[&;,](?=[\w ]+=|$)", bare)[0]
            yield from ((name, value, False) for value in {bare, first, unquote(first)})
