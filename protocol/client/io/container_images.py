"""Has a container image converted where the lab's coordinator and nodes can read the result."""

import contextlib
import json
import subprocess
from pathlib import Path

from protocol.advice import advise
from protocol.client.errors import Refused, is_lab_error
from protocol.client.io.site import Site
from protocol.io.packages import child_environment

__tracebackhide__ = is_lab_error


def convert_image(path: str, site: Site) -> str:
    """Return the folder of the converted image. Blocks, and shows the progress on stderr."""
    with contextlib.ExitStack() as opened:
        source = None
        if site.container:
            with contextlib.suppress(OSError):  # then it is a path in the container, or an error
                source = opened.enter_context(Path(path).open("rb"))
        done = subprocess.run(
            site.module("lab", "image", "convert", "--json", "--", "-" if source else path),
            stdin=source,
            stdout=subprocess.PIPE,
            env=site.env or child_environment(),
            check=False,
        )
    with contextlib.suppress(ValueError):
        match json.loads(done.stdout):
            case {"folder": str(folder)}:
                return folder
            case {"error": {"code": str(code), "message": str(message)}}:
                raise Refused(message, code)
    raise Refused(
        f"{advise('image convert', path)} ended with status {done.returncode}: see its output"
    )
