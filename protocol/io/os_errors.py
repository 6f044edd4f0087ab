"""The errors of the operating system, in words."""

import os


def in_words(error: BaseException) -> str:
    """Return `str(error)`, but for an OSError without its "[Errno N]"."""
    if not isinstance(error, OSError) or error.errno is None:
        return str(error)
    text = str(error).removeprefix(f"[Errno {error.errno}] ")
    # For a failed connection asyncio names only the address, and the number is the cause.
    return os.strerror(error.errno) if text.startswith("Connect call failed") else text
