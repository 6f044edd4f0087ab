"""Carries out `hvlab shell`: reads the script, chooses the node and runs pwsh."""

import contextlib
import os
import sys
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from rich.console import Console

from cli.errors import CliError, UsageError
from cli.io.client import Client
from cli.io.event_loop import run
from cli.io.http import Http
from cli.session import Data
from protocol.client.gaps import ACCEPT_VARIABLE, join_names
from protocol.error_codes import ErrorCode
from protocol.io import timeouts
from protocol.tokens import TOKEN_VARIABLE
from protocol.windows.personalities import Personality
from windows.pwsh.io.launch import Launch, prepare
from windows.pwsh.io.script_file import read_script
from windows.pwsh.io.shell import Request, run_prompt, run_request
from windows.pwsh.options import ShellOptions, default_node, named_node

DEFAULT_NODE_TIMEOUT_S = 5.0


def run_shell(
    url: str,
    cluster: str,
    options: ShellOptions,
    *,
    as_json: bool,
    timeout_s: float,
    find_folder: Callable[[str], Path | None],
    out: Console,
    stderr: Console,
    is_looked_up: bool = False,
) -> int:
    """Return the exit code. `is_looked_up` says that `url` is a lab's, and not the user's text."""
    request = _request(options, as_json)
    is_prompt = request.mode == "stdin" and not as_json and _is_terminal()
    http = Http()
    api = Client(url, timeout_s=timeout_s, http=http)
    if options.node is not None or request.mode == "stdin":
        nodes = run(_nodes(api))  # report a missing API before anything is typed
    else:
        nodes = run(_nodes_if_known(Client(url, timeout_s=0, http=http)))
    running = [row["node"] for row in nodes.installations]
    node = "" if options.node is None else named_node(options.node, nodes.clusters, running)
    default = default_node(nodes.clusters, running, cluster)
    lab_folder = find_folder(url)
    drives = lab_folder and lab_folder / "drives"
    strict_releases = [
        row.get("personality", "") for row in nodes.installations if row.get("strict")
    ]
    with _journal_folder(lab_folder) as journal:
        launch = prepare(
            url,
            node=node,
            cluster=cluster,
            default_node=default,
            drives=drives,
            journal=journal,
            strict_release=strict_releases[0] if strict_releases else "",
        )
        if token := http.token():  # the cmdlets read neither a token file nor a Compose lab's
            launch.env[TOKEN_VARIABLE] = token
        if is_looked_up:
            # A script may build URLs from HVLAB_API, so that names only the leader.
            launch.env["HVLAB_API"] = api.url
            launch.env["HVLAB_COORDINATORS"] = url
        if nodes.installations:  # by the script's end, the lab may no longer answer
            launch.env["HVLAB_STRICT"] = "1" if nodes.installations[0].get("strict") else "0"
        if options.accepted_gaps:
            inherited = launch.env.get(ACCEPT_VARIABLE, "")
            launch.env[ACCEPT_VARIABLE] = f"{inherited};{join_names(options.accepted_gaps)}"
        if is_prompt:
            return run_prompt(launch)
        return run_request(launch, request, out.file, stderr.file)


def check_script(file: str, *, as_json: bool, out: Console, stderr: Console) -> int:
    """List the gaps in a script's text, and return the exit code. This needs no lab."""
    request = replace(_request(ShellOptions(file=file), as_json), mode="check")
    return run_request(prepare_without_lab(), request, out.file, stderr.file)


def prepare_without_lab() -> Launch:
    """Return how to start a pwsh that has the commands of the newest release, and asks no lab."""
    launch = prepare(api_url="")
    launch.env.update(HVLAB_STRICT="0", HVLAB_RELEASE=list(Personality)[-1].value)
    return launch


@contextlib.contextmanager
def _journal_folder(lab_folder: Path | None) -> Iterator[Path]:
    """Yield the lab's logs folder, or a temporary one if the lab is on another machine."""
    if lab_folder is not None and os.access(lab_folder / "logs", os.W_OK):
        yield lab_folder / "logs"
    else:
        with tempfile.TemporaryDirectory(prefix="hvlab-journal-") as folder:
            yield Path(folder)


def _request(options: ShellOptions, as_json: bool) -> Request:
    if options.file is not None:
        try:
            text = read_script(Path(options.file))
        except OSError as exc:
            raise UsageError(f"cannot read {options.file}: {exc.strerror}") from exc
        path = os.path.abspath(options.file)  # noqa: PTH100 - as pwsh, keep symbolic links
        return Request("script", as_json, text, path, options.arguments)
    if options.command in (None, "-"):
        return Request("stdin", as_json)
    return Request("script", as_json, options.command or "")


def _is_terminal() -> bool:
    return all(stream and stream.isatty() for stream in (sys.stdin, sys.stdout))


@dataclass(frozen=True, slots=True)
class _Nodes:
    clusters: list[Data]
    installations: list[Data]
    """The setup of each node that is running."""


async def _nodes(api: Client) -> _Nodes:
    return _Nodes(await api.get("/clusters"), await api.get("/installations"))


async def _nodes_if_known(api: Client) -> _Nodes:
    """A script that asks the cluster nothing runs even if the API does not answer."""
    try:
        async with timeouts.timeout(DEFAULT_NODE_TIMEOUT_S):
            return await _nodes(api)
    except (CliError, TimeoutError) as error:
        if isinstance(error, CliError) and error.code == ErrorCode.OTHER_RELEASE:
            raise  # the cmdlets do not check the release
        return _Nodes(clusters=[], installations=[])
