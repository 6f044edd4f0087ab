"""Installs a conda package with py-rattler: `python download.py CHANNEL SPEC PREFIX [STRATEGY]`."""

import asyncio
import base64
import os
import sys
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING, Literal, cast
from urllib.parse import unquote, urlsplit

if TYPE_CHECKING:
    from rattler import Client

LOGIN_VARIABLE = "HVLAB_CONDA_LOGIN"
"""USER:PASSWORD of the channel, as in a URL. Other users could read it in a command line."""

Strategy = Literal["highest", "lowest-direct"]
"""Which of the versions that match the spec is installed."""


def _client(channel: str) -> "Client | None":
    """Return a client that sends the login to the channel's host, and to no other."""
    from rattler.networking import AddHeadersMiddleware, Client, RetryMiddleware

    if not (login := os.environ.get(LOGIN_VARIABLE)):
        return None
    headers = {"Authorization": f"Basic {base64.b64encode(unquote(login).encode()).decode()}"}

    def headers_for(host: str, _path: str) -> dict[str, str] | None:
        return headers if host == urlsplit(channel).hostname else None

    return Client([RetryMiddleware(), AddHeadersMiddleware(headers_for)])


async def download(
    channel: str, spec: str, prefix: Path, scratch: Path, strategy: Strategy
) -> None:
    from rattler import Gateway, VirtualPackage, install, solve

    client = _client(channel)
    gateway = Gateway(cache_dir=scratch / "repodata", client=client)
    records = await solve(
        [channel],
        [spec],
        gateway=gateway,
        virtual_packages=VirtualPackage.detect(),
        strategy=strategy,
    )
    await install(
        records, prefix, cache_dir=scratch / "packages", client=client, show_progress=False
    )


def main(channel: str, spec: str, prefix: str, strategy: str = "highest") -> int:
    # Beside the prefix, so that files are linked and not copied.
    with tempfile.TemporaryDirectory(dir=Path(prefix).parent) as scratch:
        try:
            asyncio.run(
                download(channel, spec, Path(prefix), Path(scratch), cast(Strategy, strategy))
            )
        except Exception as error:  # rattler's exceptions have no common base class
            print(error, file=sys.stderr, flush=True)
            return 1
    return 0


if __name__ == "__main__":
    os._exit(main(*sys.argv[1:]))  # rattler's threads may crash the interpreter's shutdown
