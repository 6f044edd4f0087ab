"""The interfaces through which a command reaches the API, the terminal and the clock.

Also defines the options that all commands share. The implementations are in `cli.io`.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Protocol

import rich.console
import typer

from cli.docker_commands import ComposeAddresses
from cli.help import EXAMPLES_HEADING
from cli.paths import path
from cli.sse import ServerEvent

if TYPE_CHECKING:
    from protocol.api.attempts import Attempt
    from protocol.api.groups import Group
    from protocol.api.nodes import Node
    from protocol.api.vms import Vm
    from protocol.links import Traffic

Data = dict[str, Any]


Renderables = Sequence[rich.console.RenderableType]

UpdateView = Callable[[Any, Renderables, str], None]
"""Shows a state, given its data for --json, its rendering, and a title for terminals only."""


@dataclass(frozen=True, slots=True)
class CommonOptions:
    """The values of --json, --name and --api, which every command takes."""

    as_json: bool = False
    lab: str | None = None
    api: str | None = None


class Reads(Protocol):
    """The reads whose responses have a type. A client inherits them, and implements `get`."""

    async def get(self, path: str, **query: Any) -> Any: ...

    async def nodes(self, **query: str | int | None) -> "list[Node]":
        rows: list[Node] = await self.get("/nodes", **query)
        return rows

    async def node(self, name: str) -> "Node":
        row: Node = await self.get(path("nodes", name))
        return row

    async def vms(self, **query: str | int | None) -> "list[Vm]":
        rows: list[Vm] = await self.get("/vms", **query)
        return rows

    async def vm(self, name: str) -> "Vm":
        row: Vm = await self.get(path("vms", name))
        return row

    async def groups(self, **query: str | int | None) -> "list[Group]":
        rows: list[Group] = await self.get("/groups", **query)
        return rows

    async def group(self, name: str) -> "Group":
        row: Group = await self.get(path("groups", name))
        return row

    async def attempts(self, **query: str | int | None) -> "list[Attempt]":
        rows: list[Attempt] = await self.get("/attempts", **query)
        return rows

    async def attempt(self, number: int) -> "Attempt":
        row: Attempt = await self.get(path("attempts", str(number)))
        return row


class Api(Reads, Protocol):
    """The cluster's HTTP API. Each method raises CliError unless the response is a success."""

    async def post(self, path: str, body: Data | None = None) -> Any: ...

    async def put(self, path: str, body: Data) -> Any: ...

    async def patch(self, path: str, body: Data) -> Any: ...

    async def delete(self, path: str) -> Any: ...

    def events(self, after: int) -> AsyncIterator[ServerEvent]:
        """Stream the events after index `after` until the caller stops iterating."""

    async def rejected_elsewhere(self) -> list[Data]:
        """Return the rows of `rejected` of the other coordinators, if several were named."""

    def compose_addresses(self, vm: str) -> ComposeAddresses | None:
        """Return how containers and the host reach the VM, if this is a Compose lab."""

    def for_cluster(self, cluster: str) -> "Api":
        """Return the API of the named cluster of the same lab; "" means the first."""


class InterruptCounter(Protocol):
    """The number of times the user has pressed Ctrl-C."""

    @property
    def count(self) -> int: ...


class Session(Protocol):
    """A command's access to the cluster and the user."""

    @property
    def api(self) -> Api: ...

    @property
    def options(self) -> CommonOptions: ...

    @property
    def stderr(self) -> rich.console.Console:
        """The console for progress and warnings. Results go to `show`."""

    def for_cluster(self, cluster: str) -> "Session":
        """Return a session for the named cluster of the same lab; "" means the first."""

    def show(self, data: Any, people: Callable[[], Renderables]) -> None:
        """Print the result: `data` with --json, otherwise what `render` returns."""

    def live_view(self) -> AbstractContextManager[UpdateView]:
        """Return a context for a result that keeps changing."""

    def now(self) -> float:
        """Return monotonic time in seconds."""

    def wall_time(self) -> float:
        """Return Unix time in seconds, which is the event log's clock."""

    async def sleep(self, seconds: float | None = None) -> None:
        """Sleep, by default for one poll interval. Ctrl-C ends the sleep early."""

    def read(self, file: str) -> str:
        """Return the text of a file. Raises OSError or UnicodeError."""

    def find_manifest(self, folder: str) -> str:
        """Return the path of an export's manifest. Raises `Refused` or OSError."""

    def write(self, file: str, text: str, append: bool) -> None:
        """Write or append text to a file. Raises OSError."""

    async def read_traffic(self, network: str) -> "Traffic":
        """Return a network's counters, which only a lab on this machine has."""

    async def read_not_applied(self) -> list[str]:
        """Return the changes of its topology that a lab on this machine lacks."""

    def lab_free_bytes(self) -> int | None:
        """Return the free space under the lab's folder, or None if the lab is elsewhere."""

    async def require_linux_image(self) -> None:
        """Build the Linux guest image if the lab is on this machine and there is none yet."""

    def pack_files(self, files: dict[str, str]) -> Data:
        """Read the files for a VM's program, as the API takes them. Raises UsageError."""

    def convert_container_image(self, path: Path) -> str:
        """Convert it where the lab reads it, and return its folder. Blocks until done or Ctrl-C."""

    async def ask(self, question: str) -> str | None:
        """Ask a question and read the answer from the terminal or a pipe.

        Returns None at end of input and raises Interrupted on Ctrl-C. A piped answer is echoed, so
        the output reads the same either way.
        """

    def interrupts(self) -> AbstractContextManager[InterruptCounter]:
        """Return a context in which Ctrl-C is counted instead of ending the command."""


Command = Callable[[Session], Awaitable[int]]


class CommandRunner(Protocol):
    """Runs commands: finds the lab, opens a session and exits with the command's code."""

    def run(self, call: CommonOptions, command: Command) -> None: ...

    def select_cluster(self, cluster: str) -> None:
        """Direct later commands to this cluster of the lab instead of the first (`""`)."""

    def prompt(self, options: CommonOptions, question: str) -> str | None:
        """Prompt the user. Return None if there is no terminal, or with --json."""


def get_runner(context: typer.Context) -> CommandRunner:
    """Return the runner stored in the root Typer context."""
    runner: CommandRunner = context.find_root().obj
    return runner


def examples(*lines: str) -> str:
    """Format example command lines as a help epilog."""
    return "\n\n".join((EXAMPLES_HEADING, *lines))


Json = Annotated[bool, typer.Option("--json", help="Print the result as JSON.")]
Lab = Annotated[
    str | None,
    typer.Option("--name", metavar="LAB", help="Name of the lab. Default: the only running lab."),
]
NoWait = Annotated[bool, typer.Option("--no-wait", help="Do not wait for completion.")]
ApiUrl = Annotated[
    str | None,
    typer.Option(
        "--api",
        metavar="URL",
        help="URL of the cluster's API. Default: $HVLAB_API, or else the running lab.",
    ),
]
