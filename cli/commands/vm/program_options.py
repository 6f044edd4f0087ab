"""The options of `vm create` and `vm set` for the program of a container image."""

from typing import Annotated

import typer

from cli.errors import UsageError
from cli.session import Data
from protocol.capabilities import parse_capabilities
from protocol.container_image import parse_command, parse_environment
from protocol.program_files import parse_file_options

Env = Annotated[
    list[str] | None,
    typer.Option(metavar="NAME=VALUE", help="Add to the image's environment. Can be repeated."),
]
CommandLine = Annotated[
    str | None,
    typer.Option(
        "--command",
        metavar="TEXT",
        help="Replace the image's command. Quotes group words; no shell runs it.",
    ),
]
Files = Annotated[
    list[str] | None,
    typer.Option(
        metavar="PATH=FILE", help="Put a copy of FILE at PATH in the image. Can be repeated."
    ),
]
CapAdd = Annotated[
    list[str] | None,
    typer.Option(
        metavar="NAME",
        help="Give the image's program this capability, such as NET_ADMIN. Can be repeated.",
    ),
]


def program_fields(
    env: list[str] | None, command: str | None, files: list[str] | None, cap_add: list[str] | None
) -> Data:
    """Return the request's fields. Those in `files` are yet to be read by `Session.pack_files`."""
    fields: Data = {}
    try:
        if env:
            fields["env"] = parse_environment(env)
        if command is not None:
            fields["command"] = parse_command(command)
        if files:
            fields["files"] = parse_file_options(files)
        if cap_add:
            fields["cap_add"] = parse_capabilities(cap_add)
    except ValueError as error:
        raise UsageError(str(error)) from None
    return fields
