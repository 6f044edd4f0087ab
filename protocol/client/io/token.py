"""The API token that the environment gives a client."""

import re
from collections.abc import Mapping
from pathlib import Path

TOKEN_VARIABLE = "HVLAB_TOKEN"
FILE_VARIABLE = "HVLAB_TOKEN_FILE"
TOKEN_CHARS_MAX = 1024
FILE_CHARS_MAX = 64 * 1024


def configured_token(environ: Mapping[str, str]) -> str:
    """Return $HVLAB_TOKEN, or else the content of the file $HVLAB_TOKEN_FILE, or else "".

    Raises ValueError, which never quotes the token.
    """
    source = TOKEN_VARIABLE
    token = environ.get(TOKEN_VARIABLE, "").strip()
    if not token and environ.get(FILE_VARIABLE):
        source = environ[FILE_VARIABLE]
        try:
            with Path(source).open(encoding="utf-8-sig", errors="replace") as file:
                token = file.read(FILE_CHARS_MAX).strip()
        except OSError as exc:
            raise ValueError(
                f"cannot read the token file {source} ({exc.strerror}): correct {FILE_VARIABLE}"
            ) from None
    if len(token) > TOKEN_CHARS_MAX or not re.fullmatch("[!-~]*", token):
        raise ValueError(
            f"invalid token in {source}: expected at most {TOKEN_CHARS_MAX} printable ASCII "
            "characters without spaces"
        )
    return token
