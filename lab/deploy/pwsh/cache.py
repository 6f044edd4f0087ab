"""The cache folder of pwsh and the compiled modules."""

from collections.abc import Mapping
from pathlib import Path

from protocol.client.errors import CliError
from protocol.io import user_cache

locked = user_cache.locked


def cache_folder(environ: Mapping[str, str]) -> Path:
    """Return the user's cache folder. Raises CliError if none can be written."""
    try:
        return user_cache.cache_folder(environ)
    except user_cache.NoCache as error:
        raise CliError(error.message) from None
