"""Recognizes files that hold a secret, so that they stay out of runs, findings and audits, which get published.

A file is suspected by its name and by its content. A wrong suspicion costs a reproduction one file, and is reported. A
missed key cannot be taken back.
"""

from __future__ import annotations

import base64
import contextlib
import functools
import os
import re
import tarfile
import zipfile
import zlib
from collections.abc import Iterator, Sequence
from pathlib import Path

from cluster import redaction

#: Only this much of a file, or of an archive's members together, is searched.
SEARCHED_BYTES_MAX = 50_000_000

PRIVATE_KEY, PASSWORD_FILE = "looks like a private key", "looks like a file of passwords"
HAS_PASSWORD, HAS_LITERAL = "contains one of the run's secrets", "contains a password"

_KEY_NAME = re.compile(r"id_(rsa|dsa|ecdsa|ed25519)(_sk)?|.*\.(key|p8|p12|pfx|ppk|jks|jceks|keystore|keytab)")
_PASSWORD_NAME = re.compile(
    r"(.*[._-])?(passwords?|passwd|passphrase|pgpass|htpasswd|netrc|secrets?|credentials)"
    r"(\.(txt|json|ya?ml|toml|ini|cfg|conf|properties))?|.*\.env|\.env\..*|\.envrc|\.pypirc|.*\.tf(vars|state)(\..*)?"
)
#: Code that parses keys has the header alone. In a key, base64 follows, perhaps inside string literals.
_KEY_TEXT = (
    re.compile(rb"BEGIN [A-Z0-9 ]{0,30}(?:PRIVATE KEY|NKEY SEED)(?: BLOCK)? ?----.{0,300}?[A-Za-z0-9+/]{40}", re.S),
    re.compile(rb"PuTTY-User-Key-File-\d: .{0,5000}?Private-Lines: \d", re.S),
    re.compile(rb"AGE-SECRET-KEY-1[0-9A-Z]{50}"),
    re.compile(rb'"kty"\s*:[^{}]{0,2000}"d"\s*:\s*"[\w-]{40}|"d"\s*:\s*"[\w-]{40,}"[^{}]{0,4000}"kty"'),  # JWK
)
#: DER (PKCS #1, #8, encrypted #8, #12 and SEC 1), and Java's key stores.
_KEY_START = re.compile(
    rb"\x30(?:[\x20-\x7f]|\x81.|\x82..)(?:\x02\x01(?:\x00[\x30\x02]|\x01[\x04\x30]|\x03\x30)"
    rb"|\x30\x81?.\x06.\x2a\x86\x48\x86\xf7\x0d\x01[\x05\x0c])|\xfe\xed\xfe\xed|\xce\xce\xce\xce",
    re.S,
)
#: The end of a PEM header encoded in base64 once more, as in Kubernetes files, at each of the three alignments.
_ENCODED_KEY = tuple(base64.b64encode(b"PRIVATE KEY-----"[start : start + 12]) for start in range(3))
_ARCHIVE_ERRORS = (zipfile.BadZipFile, tarfile.TarError, zlib.error, EOFError, RuntimeError, NotImplementedError)


def suspicion(file: Path, password_files: Sequence[Path] = ()) -> str | None:
    """Return why a file must not be published, or None. Links are followed. Raises OSError."""
    for other in password_files:
        with contextlib.suppress(OSError):
            if file.samefile(other):
                return "is the scenario's password_file"
    for name in (file.name.lower(), os.path.basename(os.path.realpath(file)).lower()):
        if _KEY_NAME.fullmatch(name):
            return PRIVATE_KEY
        if _PASSWORD_NAME.fullmatch(name):
            return PASSWORD_FILE
    return suspicious_content(file)


def suspicious_content(file: Path) -> str | None:
    """Return why the content of a file or an archive must not be published, or None. Raises OSError."""
    for content in _contents(file):
        text = content.replace(b"\0", b"")  # Windows tools write UTF-16
        if _KEY_START.match(content) or any(one in text for one in _ENCODED_KEY):
            return PRIVATE_KEY
        if any(pattern.search(text) for pattern in _KEY_TEXT):
            return PRIVATE_KEY
        if redaction.discloses(text):
            return HAS_PASSWORD
        is_text = b"\0\0\0\0" not in content
        if is_text and redaction.has_password(text):
            return HAS_LITERAL
    return None


def is_quotable(file: Path) -> bool:
    """Return whether reports may show a source file's lines. They may not if a run would withhold the file."""
    try:
        status = file.stat()
        return _is_quotable(file, status.st_mtime_ns, redaction.registered())
    except OSError:
        return False


@functools.lru_cache(maxsize=256)
def _is_quotable(file: Path, *_state: object) -> bool:
    return suspicion(file) is None


def _contents(file: Path) -> Iterator[bytes]:
    """Yield a file's content and, if it is a zip or tar archive such as a wheel or a jar, that of its members."""
    with file.open("rb") as opened:
        content = opened.read(SEARCHED_BYTES_MAX)
    yield content
    left = SEARCHED_BYTES_MAX
    with contextlib.suppress(*_ARCHIVE_ERRORS):
        if content.startswith(b"PK\x03\x04"):
            with zipfile.ZipFile(file) as archive:
                for name in archive.namelist():
                    with archive.open(name) as member:
                        yield (content := member.read(left))
                    left -= len(content)
        elif file.name.endswith((".tar.gz", ".tgz", ".tar.xz", ".tar.bz2", ".crate")):
            with tarfile.open(file) as tar:
                for entry in tar:
                    if entry.isfile() and (stream := tar.extractfile(entry)) is not None:
                        yield (content := stream.read(left))
                        left -= len(content)
