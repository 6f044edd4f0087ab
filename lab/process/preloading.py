"""What the fork server does once for each program, so that its children need not."""

import contextlib
import functools
import gc
import importlib
import sys
from collections.abc import Iterable

SHARED_MODULES = ("asyncio", "encodings.idna", "protocol.messages", "protocol.io.link")
"""Slow imports that all groups of programs need."""

ALWAYS_NEEDED = frozenset(("agent", "coordinator"))

DEFERRED_MODULES = {
    "agent": ("agent.io.program",),
    "san": ("san.io.program",),
    "windows.winrm": ("windows.winrm.io.program",),
    "lab.commands.observers": ("lab.deploy.worker_probe",),
    "lab": (
        "lab.commands.resume",
        "lab.deploy.form_cluster",
        "lab.deploy.reaper",
        "lab.faults.armed",
        "lab.faults.recovery",
        "lab.net.clients.ssh",
    ),
}
"""What each program imports only once it runs."""


@functools.cache
def preload(program: str) -> None:
    """Import all that `python -m PROGRAM` needs, and fill the caches that every run would."""
    is_package = hasattr(importlib.import_module(program), "__path__")
    main_module = f"{program}.__main__" if is_package else program
    _import_all((main_module, *DEFERRED_MODULES.get(program, ())))
    del sys.modules[main_module]  # a child runs it again, as __main__
    if program == "lab":
        _import_all(sys.modules["lab.commands.program"].COMMAND_MODULES)
    elif program == "coordinator":
        sys.modules["coordinator.io.api.server"].compile_patterns()
        _build_validators()
    elif program == "agent":
        _read_qemu()
    gc.freeze()  # keep the children's collectors from causing copy-on-write of shared pages


def _build_validators() -> None:
    """Build those of the requests that every lab gets. Pydantic builds the others on first use."""
    from coordinator.eventlog.io.schemas import LogQuery
    from coordinator.io.api.models import AllQuery, Body
    from coordinator.membership.io.schemas import FormBody
    from coordinator.migration.io.schemas import AttemptsQuery
    from coordinator.status.io.list_schemas import NodesQuery, VmsQuery

    for model in (Body, FormBody, AllQuery, AttemptsQuery, LogQuery, NodesQuery, VmsQuery):
        model.model_rebuild()


def _read_qemu() -> None:
    from agent.vm.qemu.io.probe import find_qemu, read_machine_types

    if program := find_qemu():
        with contextlib.suppress(OSError):  # each agent meets it again, and reports it
            read_machine_types(program)


def _import_all(names: Iterable[str]) -> None:
    for name in names:
        importlib.import_module(name)
