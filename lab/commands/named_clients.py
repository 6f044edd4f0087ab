"""`hvlab client --as NAME`: runs a program as a named client, and ends the client afterwards."""

import contextlib
import json
import os
import signal
import subprocess
import traceback
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from pathlib import Path

from cli.docker_commands import NeedsEngine
from cli.io.client import Client as Api
from cli.io.runner import run
from lab.commands.forwarding import console_at
from lab.commands.labs import enclosing_compose_project, enter_lab, find_api
from lab.common.errors import LabError
from lab.containers.client_container import client_container, find_entry, refuse_image
from lab.net.clients.access import with_address
from lab.net.fabric.client_registry import RunningClient, find_client
from lab.net.named_clients.plan import ClientRequest, request_beside_vm
from lab.process.home import LabRecord
from protocol.client.io.named_clients import client_command, require_program
from protocol.client.named_clients import ClientEntry
from protocol.io.kernel import die_with_parent
from protocol.io.os_errors import in_words
from protocol.vm_switch import host_label


def run_as_new_client(lab: str | None, vm: str, name: str, image: str, argv: Sequence[str]) -> int:
    """Return the program's exit code."""
    held: contextlib.AbstractContextManager[RunningClient]
    if console := _console(lab):
        request = ask_for_place(os.environ["HVLAB_API"], name, vm)
        held = client_container(console, request, image)
    else:
        if enclosing_compose_project():
            raise NeedsEngine(
                "a named client of a Compose lab is a container: run this command on the host, "
                "with HVLAB_API set, or add the client as a service, as in compose/README.md"
            )
        refuse_image(image)
        require_program(argv[0])
        record = _enter_lab(lab)
        request = ask_for_place(find_api(lab), name, vm)
        held = forked_holder(record, request)
    with held as client:
        return run_program(client.entry, with_address(argv, host_label(vm)))


def exec_if_client(lab: str | None, name: str, argv: Sequence[str]) -> None:
    """If a client of this name runs, replace this process with a further program of it."""
    if console := _console(lab):
        entry = find_entry(console, name)
    elif enclosing_compose_project():
        return
    else:
        client = find_client(_enter_lab(lab).state_dir, name)
        entry = client.entry if client and client.entry.pid else None
    if entry is not None:
        command = client_command(entry, argv)
        os.execvp(command[0], command)


def _enter_lab(lab: str | None) -> LabRecord:
    with contextlib.chdir(Path.cwd()):  # entering a rootless lab would change it
        return enter_lab(lab)


def _console(lab: str | None) -> str | None:
    return None if lab else console_at(os.environ.get("HVLAB_API", ""))


def ask_for_place(url: str, name: str, vm: str = "") -> ClientRequest:
    """Return the request for a client beside `vm`, or beside any Linux VM."""

    async def ask() -> ClientRequest:
        api = Api(url, timeout_s=10.0)
        return request_beside_vm(name, await api.vms(), await api.vm(vm) if vm else None)

    return run(ask())


@contextlib.contextmanager
def forked_holder(lab: LabRecord, request: ClientRequest) -> Iterator[RunningClient]:
    """Hold a client in a child, which also ends it if this process is killed. Raises LabError."""
    lifeline, our_lifeline = os.pipe()
    our_reports, reports = os.pipe()
    if (holder := os.fork()) == 0:
        try:
            os.close(our_lifeline)
            _hold(lab, request, lifeline, reports)
        except Exception:
            traceback.print_exc()
        finally:
            os._exit(0)
    os.close(lifeline)
    os.close(reports)
    with os.fdopen(our_reports, encoding="utf-8") as lines:
        try:
            if not (first := lines.readline()):
                raise LabError(f"the process of client {request.name} has died: try again")
            yield RunningClient.from_dict(_read_report(first))
        finally:
            os.close(our_lifeline)
            os.waitpid(holder, 0)
        if last_words := lines.readline():
            _read_report(last_words)


def _read_report(line: str) -> dict[str, object]:
    report: dict[str, object] = json.loads(line)
    if "error" in report:
        raise LabError(str(report["error"]))
    return report


def _hold(lab: LabRecord, request: ClientRequest, lifeline: int, reports: int) -> None:
    os.setsid()  # Ctrl-C is for the program
    from lab.net.named_clients.holder import Place, hold_client  # deferred: slow to import

    def report(row: object) -> None:
        os.write(reports, json.dumps(row).encode() + b"\n")

    try:
        hold_client(
            lab,
            request,
            Place.NEW_NAMESPACE,
            on_ready=lambda client: report(asdict(client)),
            lifeline=lifeline,
        )
    except (LabError, OSError) as error:
        report({"error": in_words(error)})


def run_program(entry: ClientEntry, argv: Sequence[str]) -> int:
    """Run a program as the client, and return its exit code as a shell would."""
    with subprocess.Popen(client_command(entry, argv), preexec_fn=die_with_parent) as program:
        signal.signal(signal.SIGINT, lambda number, _frame: _pass_on_interrupt(program, number))
        for number in (signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, lambda number, _frame: program.send_signal(number))
        code = program.wait()
    return code if code >= 0 else 128 - code


def _pass_on_interrupt(program: "subprocess.Popen[bytes]", number: int) -> None:
    """A terminal has sent Ctrl-C to the program too, and a second one would mean more to it."""
    with contextlib.suppress(OSError), Path("/dev/tty").open("rb", buffering=0) as terminal:
        if os.tcgetpgrp(terminal.fileno()) == os.getpgrp():
            return
    program.send_signal(number)
