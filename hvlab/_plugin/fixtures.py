"""The labs behind the pytest fixtures `lab` and `cluster`."""

import contextlib
from collections.abc import Iterator, Mapping
from typing import Any

import pytest

from hvlab._plugin.names import MARKER
from hvlab._plugin.verdicts import FAILED
from hvlab._shared import Command
from hvlab.errors import is_expected
from hvlab.lab import Lab, lifetime_of

__tracebackhide__ = is_expected


def dedicated_lab(request: pytest.FixtureRequest, command: Command) -> Iterator[Lab]:
    with _create_lab(_marker_options(request), command) as lab:
        yield lab
        lifetime_of(lab).abandon()  # what is left belongs to a test that failed or was skipped


def shared_lab(request: pytest.FixtureRequest, shared: "Shared") -> Iterator[Lab]:
    lab = shared.lab(_marker_options(request))
    lifetime = lifetime_of(lab)
    lifetime.begin_test()
    members = lifetime.connection.read_members()
    yield lab
    if request.node.stash.get(FAILED, False) or not lifetime.clean_up_test(members):
        lifetime.abandon()
        shared.end()


class Shared:
    """Holds the lab behind the `cluster` fixture and reuses it while the marker's arguments
    match.
    """

    def __init__(self, command: Command) -> None:
        self._command = command
        self._lab: Lab | None = None
        self._options: Mapping[str, Any] = {}
        self._open = contextlib.ExitStack()

    def lab(self, options: Mapping[str, Any]) -> Lab:
        if self._lab is None or options != self._options:
            self.end()
            self._lab = self._open.enter_context(_create_lab(options, self._command))
            self._options = options
        return self._lab

    def end(self) -> None:
        self._lab = None
        self._open.close()


def _marker_options(request: pytest.FixtureRequest) -> Mapping[str, Any]:
    """Combine the `hvlab` markers of the test, its class and its module. The closest one wins."""
    options: dict[str, Any] = {}
    for marker in reversed(list(request.node.iter_markers("hvlab"))):
        if marker.args:
            raise pytest.UsageError(f"the hvlab marker takes only keyword arguments: {MARKER}")
        if "nodes" in marker.kwargs or "topology" in marker.kwargs:  # either replaces the other
            options.pop("nodes", None)
            options.pop("topology", None)
        options.update(marker.kwargs)
    if fabric := request.config.getoption("hvlab_fabric", None):
        options["fabric"] = options.get("fabric") or fabric
    return options


def _create_lab(options: Mapping[str, Any], command: Command) -> Lab:
    if "set_up" in options:
        raise pytest.UsageError(
            "the hvlab marker takes no set_up: write a fixture with `async with Lab(set_up=...)`"
        )
    try:
        return Lab(**options, _command=command)
    except (TypeError, ValueError) as exc:
        raise pytest.UsageError(f"invalid hvlab marker ({exc}): {MARKER}") from exc
