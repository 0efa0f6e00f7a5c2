"""Files, lists and text from outside, by the rules of the program `gms`."""

from __future__ import annotations

import codecs
import json
import os
import re
import stat
from pathlib import Path

_BYTES_MAX = 16 << 20
# Every address has a colon, so a word without one continues a socket's path.
_ADDRESS = re.compile(r"unix:[^\s,;]*(?: +[^\s,;:]+(?![^\s,;]))*|[^\s,;]+")
_CONTROL = re.compile(r"[\x00-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]")
_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----")


def read(name: str | os.PathLike[str]) -> str:
    """Reads UTF-8 or marked UTF-16. Each client reads its files anew, so a pipe would not do."""
    path = Path(name)
    if not stat.S_ISREG(path.stat().st_mode):
        raise ValueError(f"{path} is not a plain file")
    with path.open("rb") as file:
        content = file.read(_BYTES_MAX + 1)
    if len(content) > _BYTES_MAX:
        raise ValueError(f"{path} is larger than 16 MiB")
    is_utf16 = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    return content.decode("utf-16" if is_utf16 else "utf-8-sig", errors="replace")


def certificates(pem: str) -> str:
    """Returns the certificates without indentation or comments, which `ssl` may refuse."""
    lines = "\n".join(_CERTIFICATE.findall(pem)).splitlines()
    text = "\n".join(filter(None, map(str.strip, lines)))
    # With an empty text, `ssl` would trust the system's CAs instead.
    if not text or not text.isascii():
        raise ValueError("it holds no certificate in PEM form")
    return text


def split_addresses(text: str) -> list[str]:
    """Splits at commas, semicolons and white space."""
    return _ADDRESS.findall(text)


def escape(text: str) -> str:
    """Keeps text from forging a log line or commanding a terminal."""
    return _CONTROL.sub(lambda match: json.dumps(match[0])[1:-1], text)
