"""The entry point of compose/run.yaml: runs `hvlab` as the owner of the mounted folder.

Docker would run it as root or as the image's user. The reports would then belong to somebody else,
and the image's user could not write them at all. Where the engine maps its root to the user, as
rootless Docker does, the folder seems to be root's, and nothing changes.
"""

import os
import sys
import tempfile
from pathlib import Path


def main() -> None:
    folder = Path.cwd()
    if not folder.is_mount():
        print(
            f"hvlab: no folder of yours is mounted, so no file is kept: add -v FOLDER:{folder} "
            "after docker compose run",
            file=sys.stderr,
            flush=True,
        )
    if os.getuid() == 0:  # otherwise --user has chosen
        status = folder.stat()
        os.setgroups([])
        os.setgid(status.st_gid)
        os.setuid(status.st_uid)
    # The image's user database does not know this user.
    os.environ["HOME"] = tempfile.mkdtemp(prefix="home-")
    os.environ["USER"] = "hvlab"
    os.execvp("hvlab", ["hvlab", *sys.argv[1:]])


if __name__ == "__main__":
    main()
