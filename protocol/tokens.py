"""The syntax of the HTTP API's bearer tokens."""

import re

TOKEN_VARIABLE = "HVLAB_TOKEN"
TOKEN_FILE_VARIABLE = "HVLAB_TOKEN_FILE"
TOKEN_CHARS_MAX = 1024


def parse_token(text: str, source: str) -> str:
    """Return the token without surrounding whitespace, or "" if `text` is blank.

    Raises ValueError, which names `source` and never quotes the token.
    """
    token = text.strip()
    if len(token) > TOKEN_CHARS_MAX or not re.fullmatch("[!-~]*", token):
        raise ValueError(
            f"invalid token in {source}: expected at most {TOKEN_CHARS_MAX} printable ASCII "
            "characters without spaces"
        )
    return token
