"""The API token that the environment gives a client."""

from collections.abc import Mapping
from pathlib import Path

from protocol.io.text_file import read_text_file
from protocol.tokens import TOKEN_FILE_VARIABLE, TOKEN_VARIABLE, parse_token

FILE_BYTES_MAX = 64 * 1024


def configured_token(environ: Mapping[str, str]) -> str:
    """Return $HVLAB_TOKEN, or else the content of the file $HVLAB_TOKEN_FILE, or else "".

    Raises ValueError, which never quotes the token.
    """
    token = parse_token(environ.get(TOKEN_VARIABLE, ""), TOKEN_VARIABLE)
    path = environ.get(TOKEN_FILE_VARIABLE)
    if token or not path:
        return token
    try:
        return parse_token(read_text_file(Path(path), FILE_BYTES_MAX), path)
    except OSError as exc:
        raise ValueError(
            f"cannot read the token file {path} ({exc.strerror}): correct {TOKEN_FILE_VARIABLE}"
        ) from None
