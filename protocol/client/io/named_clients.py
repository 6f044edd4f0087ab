"""Prepares a program for a named client, on behalf of this process."""

import os
import shutil
from collections.abc import Sequence
from pathlib import Path

from protocol.client.errors import Refused
from protocol.client.named_clients import ClientEntry


def client_command(entry: ClientEntry, argv: Sequence[str]) -> list[str]:
    """Return the command that runs `argv` as the client. Raises `Refused` if it is missing."""
    folder = str(Path.cwd())
    if entry.container:
        return entry.in_container(argv, folder, user=os.geteuid(), group=os.getegid())
    require_program(argv[0])
    if shutil.which("nsenter") is None:
        raise Refused("a named client needs the program nsenter: install util-linux")
    has_our_user_namespace = Path(f"/proc/{entry.pid}/ns/user").samefile("/proc/self/ns/user")
    return entry.in_namespaces(argv, folder, enters_user=not has_our_user_namespace)


def require_program(program: str) -> None:
    if shutil.which(program) is None:
        raise Refused(
            f"cannot run {program!r}: a client runs the programs of this machine, so install it, "
            "or give its path"
        )
    if "=" in program:  # `env` would take it for a variable
        raise Refused(f"cannot run {program!r}, whose path has an equals sign: run it through sh")
