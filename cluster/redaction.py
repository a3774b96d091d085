"""Keeps a run's secrets out of messages and stored files.

A secret is known by its form (`secret_spans`), or because it was registered. Secrets are registered for the whole
process, because they can surface anywhere: in a server's log, in a library's exception, in Compose's error output.

Text is masked twice. `redact` and `StreamRedactor` take what other programs say, before it is shortened or wrapped,
which could make a secret unrecognizable. `mask` and `mask_document` take all that Fencepost stores or prints, whatever
its origin. They leave a registered secret such as "redis" alone, because there it is also the name of a system.

Neither masks a registered secret inside one of the `public_names`. Its form still masks it, as in `password=NAME`.
"""

from __future__ import annotations

import functools
import html
import json
import logging
import os
import re
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple
from urllib.parse import quote, quote_plus

from cluster import public_names, secret_forms, secret_spans
from cluster.secret_forms import UNIQUE_LENGTH_MIN, WORD_LENGTH_MAX
from cluster.secret_spans import Span

MASK = "***"
SUBSTRING_LENGTH_MIN = 6
#: A stream waits for the end of a line, up to this length. Of a longer line it keeps enough for a secret and its name.
LINE_BYTES_MAX, CONTEXT_BYTES = 64 * 1024, 2_000

#: The fields whose strings the checker compares.
_IDENTIFYING_FIELDS = ("key", "keys", "value")

_SECRET_NAME = re.compile(r"(PASSWORD|PASSWD|PASS|SECRET|(?<!CLUSTER_)TOKEN|SECRET_KEY|ACCESS_KEY)$", re.IGNORECASE)
_SWITCHES = ("", "yes", "no", "true", "false", "0", "1", "none", "simple")


class _Spelling(NamedTuple):
    text: str
    encoded: bytes
    as_word: bool
    distinctive: bool


#: Replaced, never mutated: threads read it.
_spellings: tuple[_Spelling, ...] = ()
#: Settings such as LOCK_KEY, which an earlier release took for secrets.
_former_secrets: set[str] = set()
#: For each masked identifier, the number of each original.
_aliases: dict[str, dict[str, int]] = {}


def is_secret(name: str, value: str) -> bool:
    """Return whether an environment variable looks like a credential, and not like ALLOW_EMPTY_PASSWORD=yes."""
    return bool(_SECRET_NAME.search(name)) and value.lower() not in _SWITCHES and secret_forms.is_suspect(name, value)


def register(secret: str, *, suspected: bool = False) -> None:
    """Mask `secret` from now on, also where it is escaped for a URL, JSON, XML or Python.

    A short value that is only `suspected` is masked where it is a whole word, so that logs stay readable.
    """
    global _spellings
    if not secret:
        return
    raw, in_json = secret.encode(errors="surrogateescape"), json.dumps(secret, ensure_ascii=False)[1:-1]
    in_go = re.sub("[<>&]", lambda found: f"\\u{ord(found[0]):04x}", in_json)
    forms = {secret, in_json, in_go, json.dumps(secret)[1:-1], repr(secret)[1:-1], repr(raw)[2:-1]}
    forms |= {in_json.replace("/", "\\/"), json.dumps(in_json, ensure_ascii=False)[1:-1]}  # PHP; JSON inside JSON
    forms |= {html.escape(secret), html.escape(secret, quote=False)}
    forms.add(html.escape(secret).replace("&quot;", "&#34;").replace("&#x27;", "&#39;"))  # Jinja
    forms |= {quote(raw, safe=""), quote(raw), quote_plus(raw)}
    as_word = suspected and len(secret) < SUBSTRING_LENGTH_MIN
    distinctive = secret_forms.is_distinctive(secret)
    added = {_Spelling(form, form.encode(errors="surrogateescape"), as_word, distinctive) for form in forms}
    if not added.issubset(_spellings):
        _spellings = tuple(sorted(added.union(_spellings)))


def register_environment() -> None:
    """Register the secrets in this process's environment, which clients and local servers inherit."""
    for name, value in tuple(os.environ.items()):
        for secret in _secrets_in(name, value):
            register(secret)


@functools.lru_cache(maxsize=1024)
def _secrets_in(name: str, value: str) -> tuple[str, ...]:
    return tuple(secret_forms.in_environment({name: value}))


def redact(text: str, *, in_names: bool = False) -> str:
    """Return another program's output or message with every secret masked; with `in_names`, also inside a name."""
    return _replaced(text, [*_registered_in(text, _spellings, in_names=in_names), *secret_spans.find_in_output(text)])


def mask(text: str, *, runnable: bool = False) -> str:
    """Return a text that is about to be stored or printed, with its secrets masked. Its syntax stays valid.

    A text that is `runnable`, such as a scenario, keeps a default password such as that of postgres:postgres@db.
    """
    present = (spelling for spelling in _spellings if spelling.distinctive and spelling.text in text)
    registered = _registered_in(text, (spelling for spelling in present if not public_names.include(spelling.text)))
    return _replaced(text, [*registered, *(_in_runnable(text) if runnable else secret_spans.find(text))])


def register_former(name: str, value: str) -> None:
    """Let `formerly_masked` know a variable that is not masked any more."""
    if re.search("(?i)key|token", name) and secret_forms.is_distinctive(value):
        _former_secrets.add(value)


def formerly_masked(name: str) -> str:
    """Return a name as it was stored by the release that masked names too."""
    distinctive = (spelling for spelling in _spellings if spelling.distinctive)
    former = (Span(*found.span()) for value in tuple(_former_secrets) for found in re.finditer(re.escape(value), name))
    return _replaced(name, [*_registered_in(name, distinctive, in_names=True), *former])


def mask_document(value: Any, *, runnable: bool = False, identifying: bool = False) -> Any:
    """Return a JSON value with the secrets in its strings masked.

    Keys, values and other `identifying` strings that differ only in a secret stay different: each gets a number. The
    number is the same in all that this process writes.
    """
    if isinstance(value, str):
        masked = mask(value, runnable=runnable)
        return _alias(value, masked) if identifying else masked
    if isinstance(value, list | tuple):
        return [mask_document(part, runnable=runnable, identifying=identifying) for part in value]
    if isinstance(value, dict):
        return dict(_masked_field(name, part, runnable, identifying) for name, part in value.items())
    return value


def _masked_field(name: Any, value: Any, runnable: bool, identifying: bool) -> tuple[Any, Any]:
    identifying = identifying or name in _IDENTIFYING_FIELDS
    if isinstance(name, str) and isinstance(value, str) and _is_secret_field(name, value, runnable):
        return name, _alias(value, MASK) if identifying else MASK
    masked_name = mask_document(name, runnable=runnable, identifying=True)
    return masked_name, mask_document(value, runnable=runnable, identifying=identifying)


def _is_secret_field(name: str, value: str, runnable: bool) -> bool:
    is_certain = not runnable or (secret_forms.names_credential(name) and secret_forms.is_distinctive(value))
    return is_certain and secret_spans.is_secret_field(name, value)


def _alias(original: str, masked: str) -> str:
    if masked == original:
        return original
    numbers = _aliases.setdefault(masked, {})
    return f"{masked}#{numbers.setdefault(original, len(numbers) + 1)}"


def _in_runnable(text: str) -> list[Span]:
    certain = (span for span in secret_spans.find(text) if span.certain)
    return [span for span in certain if secret_forms.is_distinctive(text[span.start : span.end])]


def _registered_in(text: str, spellings: Iterable[_Spelling], *, in_names: bool = False) -> Iterator[Span]:
    for spelling in spellings:
        if spelling.text in text:
            form = re.escape(spelling.text)
            if spelling.as_word:
                form = rf"(?<![A-Za-z0-9]){form}(?![A-Za-z0-9])"
            names = [] if in_names else public_names.around(text, spelling.text)
            in_a_name = {offset for start, end in names for offset in range(start, end - len(spelling.text) + 1)}
            yield from (Span(*match.span()) for match in re.finditer(form, text) if match.start() not in in_a_name)


def _replaced(text: str, spans: list[Span]) -> str:
    """Mask all spans at once. Masking one secret first could hide the form that marks another."""
    kept, position = [], 0
    for span in sorted(spans):
        if span.start >= position:
            kept.append(text[position : span.start])
        position = max(position, span.end)
    return MASK.join([*kept, text[position:]])


def may_have_secret(line: bytes) -> bool:
    """Return False if `mask` would leave a short text unchanged. This is several times faster."""
    if secret_spans.ANY_MARKER.search(line.lower()):
        return True
    return any(spelling.encoded in line for spelling in _spellings) if _spellings else False


def has_password(source: bytes) -> bool:
    """Return whether source code or a configuration has a literal password that is neither a default nor an example."""
    return bool(_in_runnable(source.decode(errors="replace")))


def redact_bytes(data: bytes) -> bytes:
    return redact(data.decode(errors="surrogateescape")).encode(errors="surrogateescape")


def discloses(data: bytes) -> bool:
    """Return whether a file's content gives away a registered secret.

    A password such as "redis" is also an ordinary word. It counts only on a line of its own, in a URL, or after a name
    like `password`. One that is part of a public name may even have a line of its own.
    """
    for spelling, encoded, *_ in _spellings:
        if encoded not in data:
            continue
        secret = re.escape(encoded)
        as_password = rb":%b@|(?i:pass|pwd|secret|auth)\w*[\"']?[ =:]+[\"']?%b\b" % (secret, secret)
        if len(spelling) < WORD_LENGTH_MAX and (spelling.isalpha() or len(spelling) < UNIQUE_LENGTH_MIN):
            secret = rb"^\W{0,3}%b\s*$|%b" % (secret, as_password)
        elif public_names.include(spelling):
            secret = as_password
        if re.search(secret, data, re.MULTILINE):
            return True
    return False


def registered() -> int:
    """Return a number that changes whenever a secret is registered."""
    return hash(_spellings)


class MaskingFormatter(logging.Formatter):
    """Masks secrets in log records, tracebacks included."""

    def format(self, record: logging.LogRecord) -> str:
        return redact(super().format(record))


class StreamRedactor:
    """Masks secrets in a stream, where one may span several chunks."""

    def __init__(self) -> None:
        self._pending = b""

    def feed(self, chunk: bytes) -> bytes:
        """Return the masked data that is safe to store. An unfinished line or secret waits for the next chunk."""
        data = self._pending + chunk
        end = _end_of_lines(data)
        # A registered secret may have several lines. No cut goes through one, or through its possible start.
        secrets = [spelling.encoded for spelling in _spellings]
        while (start := min((at for one in secrets for at in _across(one, data, end)), default=end)) < end:
            end = _end_of_lines(data[:start])
        self._pending = data[end:]
        return redact_bytes(data[:end])

    def unfinished(self) -> bytes:
        """Return the bytes that are still buffered, with secrets masked."""
        return redact_bytes(self._pending)

    def finish(self) -> bytes:
        """End the stream, and return the bytes that were still buffered, with secrets masked."""
        rest, self._pending = self.unfinished(), b""
        return rest


def _end_of_lines(data: bytes) -> int:
    """Return the last offset at which `data` can be cut without parting a secret from the form that marks it."""
    end = data.rfind(b"\n") + 1
    if len(data) - end <= LINE_BYTES_MAX:
        return end
    end = len(data) - CONTEXT_BYTES
    for span in sorted(secret_spans.find(data.decode("latin-1")), reverse=True):
        if span.start - CONTEXT_BYTES < end <= span.end + CONTEXT_BYTES:
            end = span.start - CONTEXT_BYTES
    return end if end > 0 else len(data)  # the buffer must not grow, even if the line is full of secrets


def _across(secret: bytes, data: bytes, cut: int) -> Iterator[int]:
    """Yield each offset before `cut` at which `secret` starts and reaches past `cut`, as far as `data` shows."""
    start = max(cut - len(secret), -1)
    while (start := data.find(secret[:1], start + 1, cut)) >= 0:
        if secret.startswith(data[start : start + len(secret)]):
            yield start
