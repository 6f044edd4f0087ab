"""The arguments and options that the subcommands of `hvlab fault` share."""

import functools
import inspect
from collections.abc import Callable, Mapping
from typing import Annotated, Any

import typer

FaultName = Annotated[
    str, typer.Argument(metavar="FAULT", help="Name of the fault (see hvlab fault --list).")
]
Peer = Annotated[
    str | None,
    typer.Option("--peer", help="Only traffic to and from this host or VM. Default: all."),
]
DirectionOption = Annotated[
    str,
    typer.Option(
        "--direction",
        metavar="both|out|in",
        help="Direction of the traffic, as seen from the target.",
    ),
]
ClassOption = Annotated[
    str | None,
    typer.Option(
        "--class", help="Only this traffic class, such as heartbeat. Default: all traffic."
    ),
]
Port = Annotated[
    int | None, typer.Option("--port", min=1, max=65535, help="Only traffic from or to this port.")
]
NetworkOption = Annotated[
    str | None, typer.Option("--network", help="Only this network. Default: all networks.")
]
AgentOnly = Annotated[
    bool,
    typer.Option(
        "--agent-only", help="Only the node's agent, not its fork server and guest processes."
    ),
]


def _text(flag: str, description: str, metavar: str | None = None) -> tuple[object, None]:
    return Annotated[str | None, typer.Option(flag, metavar=metavar, help=description)], None


def _count(flag: str, description: str) -> object:
    return Annotated[int | None, typer.Option(flag, min=1, help=description)]


OptionTable = Mapping[str, tuple[object, object]]
"""The annotation and the default of each option."""

EFFECT_OPTIONS: OptionTable = {
    "network": (NetworkOption, None),
    "node": _text("--node", "With cut-network: only this node's link."),
    "peer": (Peer, None),
    "direction": (DirectionOption, "both"),
    "class": (ClassOption, None),
    "port": (Port, None),
    "fraction": _text("--fraction", "Fraction of packets to drop, such as 20%."),
    "rate": _text("--rate", "Bandwidth limit, such as 2MB/s.", "RATE"),
    "delay": _text("--delay", "Added delay, such as 20ms."),
    "period": _text("--period", "With flap: the time from cut to cut. Default: 2s.", "TIME"),
    "offset": _text("--offset", "With shift-clock: such as 90s or -2h. Default: 60s.", "TIME"),
    "error": _text(
        "--error",
        "With call-fails and reply-lost: rpc-unavailable, rpc-failed, access-denied or timeout.",
    ),
    "agent-only": (AgentOnly, False),
}
TIMING_OPTIONS: OptionTable = {
    "at": _text(
        "--at",
        "A cmdlet, or a migration step such as copy, commit or S9. Default: at once.",
        "CMDLET|STEP",
    ),
    "nth": (_count("--nth", "Which call or migration, from now on."), 1),
    "line": (_count("--line", "Count only the calls from this line of a script."), None),
    "after": (Annotated[bool, typer.Option("--after", help="Fire when the call returns.")], False),
    "times": (_count("--times", "With call-fails and reply-lost: how many calls in a row."), 1),
    "for": _text("--for", "Heal the fault this long after it has fired, such as 30s.", "TIME"),
}

LINK_OPTIONS: OptionTable = {
    name: EFFECT_OPTIONS[name] for name in ("network", "peer", "direction", "class", "port")
}
ONE_WAY_OPTIONS: OptionTable = {
    name: option for name, option in LINK_OPTIONS.items() if name != "direction"
}
ALIAS_TIMING_OPTIONS: OptionTable = {
    name: option for name, option in TIMING_OPTIONS.items() if name != "times"
}

RESERVED_WORDS = {"class": "kind", "for": "lasts"}
"""The parameters of the options whose names Python reserves."""

Command = Callable[..., None]


def given(values: Mapping[str, Any]) -> dict[str, Any]:
    """Return the options that differ from their defaults."""
    table = {**EFFECT_OPTIONS, **TIMING_OPTIONS}
    return {name: value for name, value in values.items() if value != table[name][1]}


def with_options(*tables: OptionTable) -> Callable[[Command], Command]:
    """Give a command these options. It receives the given ones in its parameter `options`."""
    added = {
        name: inspect.Parameter(
            RESERVED_WORDS.get(name, name.replace("-", "_")),
            inspect.Parameter.KEYWORD_ONLY,
            default=default,
            annotation=annotation,
        )
        for table in tables
        for name, (annotation, default) in table.items()
    }

    def decorate(command: Command) -> Command:
        @functools.wraps(command)
        def collect(**values: Any) -> None:
            options = {name: values.pop(parameter.name) for name, parameter in added.items()}
            command(options=given(options), **values)

        parameters: list[inspect.Parameter] = []
        for parameter in inspect.signature(command).parameters.values():
            parameters += added.values() if parameter.name == "options" else [parameter]
        collect.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined]
        collect.__annotations__ = {parameter.name: parameter.annotation for parameter in parameters}
        return collect

    return decorate
