"""`hvlab up`, `down`, `list`, `logs` and `schema`, and helpers shared by the lab commands.

The topology models are imported on demand, because that takes longer than most commands.
"""

import asyncio
import contextlib
import json
import os
import subprocess
import sys
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from subprocess import PIPE
from typing import TYPE_CHECKING, Annotated, Any

import typer

from cli.confirmation import confirm_deletion
from cli.docker_commands import NeedsEngine, compose_command, compose_project
from cli.errors import UsageError
from cli.io.runner import LiveRunner, prompt_terminal, run
from cli.io.terminal import Terminal
from cli.results import MEMORY_LOST, OperationFailed
from cli.session import Json, examples
from lab.common.errors import LabError, NoSuchLab, TopologyChanged
from lab.deploy.applied import not_applied
from lab.deploy.shared_folder import shared_lab
from lab.net.fabric.switch_config import NAME as VM_SWITCH
from lab.process.home import FAULT_LIST, WINRM_HOST, Home, LabRecord, find_record
from lab.process.interrupts import cancel_on_signals
from lab.process.procfs import boot_id
from lab.process.wsl import is_wsl
from protocol.advice import advise
from protocol.client.io.http import ACCEPTS_ANY_RELEASE
from protocol.io.log_rotation import old_log
from protocol.io.packages import child_environment
from protocol.naming import node_name, resolve
from protocol.units import plural
from protocol.windows.personalities import Personality

if TYPE_CHECKING:
    from lab.deploy.reaper import Reaper
    from protocol.links import Traffic

LabName = Annotated[
    str | None,
    typer.Option("--name", metavar="LAB", help="Name of the lab. Default: the only running lab."),
]
POLL_INTERVAL_S = 0.1
PERSONALITIES = tuple(personality.value for personality in Personality)
HVLAB = (sys.executable, "-m", "lab")


def home() -> Home:
    return Home.from_env(os.environ)


def enclosing_compose_project() -> str | None:
    """Return the Compose project, if this runs in its containers and has no lab of its own."""
    project = compose_project(os.environ)
    return project if project and not home().labs() else None


NOT_ON_THIS_MACHINE = (
    "this command needs a lab that hvlab up started on this machine, so it cannot work on the "
    "cluster in HVLAB_API. Across machines, use ssh: each host's folder has its logs/, and hvlab "
    "hosts stops hosts and backs up the database. For a Compose lab, run it in the console's "
    "container"
)


def find_lab(name: str | None, *, may_be_stopped: bool = False) -> LabRecord:
    """Return the record of the named lab, or of the default one: see `Home.lab`."""
    if project := enclosing_compose_project():
        raise NeedsEngine(
            "this command needs a lab that hvlab up started, but this one runs in containers: on "
            f"the host, use {compose_command(project)} with logs, stop, down, kill or pause"
        )
    try:
        record = home().lab(name, may_be_stopped=may_be_stopped)
    except NoSuchLab as exc:
        if name is not None or not os.environ.get("HVLAB_API") or home().running():
            raise
        local = f". On this machine, {exc}" if home().labs() else ""  # it names the stopped labs
        raise NoSuchLab(NOT_ON_THIS_MACHINE + local) from exc
    if not ACCEPTS_ANY_RELEASE.get():
        record.check_release()
    return record


def enter_lab(name: str | None, *, may_be_stopped: bool = False) -> LabRecord:
    """Return the lab's record. For a rootless lab, also move this process into its namespaces."""
    record = find_lab(name, may_be_stopped=may_be_stopped)
    if record.boot_id != boot_id():
        # A lab from before a reboot is never the default: it has to be resumed as a whole.
        return find_lab(name).without_processes()
    if record.fabric == "netns":
        from lab.net.netns.rootless import join

        join(record)
    return record


def reach_lab(name: str | None, *, may_be_stopped: bool = False) -> LabRecord:
    """Like `enter_lab`, for the commands that also work in the console of a Compose lab."""
    return _enclosing_lab(name) or enter_lab(name, may_be_stopped=may_be_stopped)


def _enclosing_lab(name: str | None) -> LabRecord | None:
    """Return the Compose lab in whose console this runs, unless another lab is meant."""
    record = shared_lab()
    if record is not None and (name == record.name or (name is None and not home().labs())):
        return record
    return None


def unreachable_compose_project() -> str | None:
    """Return the enclosing Compose project, if only Docker can stop or cut its programs."""
    return enclosing_compose_project() if shared_lab() is None else None


def as_in_lab(record: LabRecord, name: str) -> str:
    """Return the lab's spelling of a process or network, which share one namespace."""
    programs = [node.name for node in record.nodes]
    programs += [coordinator.name for coordinator in record.coordinators] + [
        store.name for store in record.stores
    ]
    networks = [network for node in record.nodes for network in node.addresses]
    name = node_name(name, {node.name: node.addresses.values() for node in record.nodes})
    return resolve(name, ("coordinator", "san", *programs, *networks))


def find_api(name: str | None) -> str:
    """Return the URLs of a lab's coordinators, separated by commas, with the leader's first."""
    record = reach_lab(name)
    if not record.is_running():
        raise LabError(
            f"lab {record.name!r} is no longer running: resume it with "
            f"{advise('up --name', record.name)}, or delete its VMs and disks with "
            f"{advise('down --name', record.name)}"
        )
    if not record.api:
        raise LabError(f"lab {record.name!r} is still starting: try again in a moment")
    if len(record.coordinators) <= 1:
        return record.api
    from lab.deploy.leaders import any_api  # needed only with several coordinators

    first = str(run(any_api(record)))
    return ",".join(dict.fromkeys((first, *_apis(record))))


def _apis(record: LabRecord) -> list[str]:
    return [coordinator.api for coordinator in record.coordinators if coordinator.api]


def _has_api(record: LabRecord, api: str) -> bool:
    urls = {url.strip().rstrip("/").removesuffix("/api/v1") for url in api.split(",")}
    return bool(urls & {record.api, *(coordinator.api for coordinator in record.coordinators)})


def lab_at(api: str) -> LabRecord | None:
    """Return the running lab that has this API URL, or one of this comma-separated list."""
    with contextlib.suppress(LabError, OSError):
        for record in home().running():
            if _has_api(record, api):
                return record
    return None


def find_folder(api: str) -> Path | None:
    """Return the folder of the lab with this API, if it is on this machine."""
    record = lab_at(api) or compose_lab_at(api)
    return None if record is None else record.state_dir


def find_traffic(api: str, network: str) -> "Traffic":
    """Return a network's counters, if the lab with this API is on this machine."""
    from lab.deploy.traffic import read_traffic  # deferred: slow to import

    return read_traffic(lab_at(api) or compose_lab_at(api), network)


def find_not_applied(api: str) -> list[str]:
    """Return the changes that the last `up` did not apply, if the lab with this API is here."""
    record = lab_at(api) or compose_lab_at(api)
    return [] if record is None else not_applied(record.state_dir)


def compose_lab_at(api: str) -> LabRecord | None:
    record = shared_lab()
    return record if record is not None and _has_api(record, api) else None


def lab_names() -> list[str]:
    return [folder.name for folder in (home().root / "labs").glob("*")]


class ReapingRunner(LiveRunner):
    """A runner whose labs are stopped when its process ends."""

    def __init__(
        self, process: contextlib.ExitStack, find_not_applied: Callable[[str], list[str]]
    ) -> None:
        super().__init__(
            find_api,
            find_folder=find_folder,
            lab_names=lab_names,
            find_traffic=find_traffic,
            find_not_applied=find_not_applied,
        )
        self._process = process
        self._reaper: Reaper | None = None

    def reaper(self) -> "Reaper":
        """Return this process's reaper. The first call stops the labs of reapers that died."""
        if self._reaper is None:
            from lab.deploy.reaper import reaping

            self._reaper = self._process.enter_context(reaping(home()))
        return self._reaper


def print_json(data: Any) -> None:
    typer.echo(json.dumps(data))


def progress_printer(as_json: bool) -> Callable[[str], None]:
    """Return a function that prints progress to stderr, or nothing with --json."""
    console = Terminal(stderr=True)

    def note(line: str) -> None:
        if not as_json:
            console.print(line, soft_wrap=True)

    return note


def parse_personality(text: str) -> str:
    name = text.lower().replace(" ", "")
    if name not in PERSONALITIES:
        raise typer.BadParameter(
            f"unknown personality {text!r}: expected one of {', '.join(PERSONALITIES)}"
        )
    return name


PersonalityOption = Annotated[
    str | None,
    typer.Option(
        metavar="VERSION",
        parser=parse_personality,
        help=f"Windows Server version to emulate: {', '.join(PERSONALITIES)}. Nodes that name "
        "their own keep it. Default: as in the topology, else 2008r2.",
    ),
]
Yes = Annotated[
    bool, typer.Option("--yes", help="Delete the lab's data without asking. Scripts need it.")
]
StrictOption = Annotated[
    bool,
    typer.Option(
        "--strict",
        help="Behave as that version of Windows also where hvlab is otherwise lenient: refuse "
        "what it refuses, and use its defaults.",
    ),
]


def up(
    ctx: typer.Context,
    topology: Annotated[
        str,
        typer.Argument(
            metavar="[TOPOLOGY]",
            help="A topology file, or a built-in name (see hvlab topology list).",
        ),
    ] = "demo",
    personality: PersonalityOption = None,
    strict: StrictOption = False,
    fabric: Annotated[
        str | None,
        typer.Option(
            help="How the networks are implemented: loopback, netns (network namespaces) or "
            "compose (containers). Default: loopback."
        ),
    ] = None,
    rootless: Annotated[
        bool,
        typer.Option("--rootless", help="Use the netns fabric without root, in a user namespace."),
    ] = False,
    relay: Annotated[
        bool,
        typer.Option(
            "--relay",
            help="Route loopback traffic through a relay, so that every link can be cut or slowed.",
        ),
    ] = False,
    winrm: Annotated[
        bool | None,
        typer.Option(
            "--winrm/--no-winrm",
            help="Give each node a WinRM endpoint on loopback, also in a running lab. It is a "
            "shell with your rights. Default: as in the topology or the existing lab, else off.",
            show_default=False,
        ),
    ] = None,
    bare: Annotated[
        bool,
        typer.Option(
            "--bare", help="Start unconfigured nodes and form no cluster (see hvlab sconfig)."
        ),
    ] = False,
    name: Annotated[
        str | None,
        typer.Option(metavar="LAB", help="Name of the lab. Default: the name in the topology."),
    ] = None,
    fresh: Annotated[
        bool,
        typer.Option(
            "--fresh", help="Delete an existing lab of this name, with its VMs and disks, first."
        ),
    ] = False,
    yes: Yes = False,
    console: Annotated[
        bool,
        typer.Option("--console", help="Also start the web console. It ends with the lab."),
    ] = False,
    as_json: Json = False,
) -> None:
    """Start a lab: launch its nodes, form the cluster and create its VMs.

    If the lab exists, resume it with its VMs, disks, settings and log, and apply what has changed
    in the topology. That deletes no VM or disk. Without TOPOLOGY, an existing lab keeps its own.
    """
    from protocol.io.fork_server import use_fork_server

    if not rootless:
        ctx.with_resource(use_fork_server())  # it starts while the rest is imported
    from lab.topology.topology import find_topology, load_stored_topology

    spec = find_topology(topology, personality=personality)
    source = ctx.get_parameter_source("topology")
    is_default = source is not None and source.name == "DEFAULT"
    if name is not None:
        spec = spec.with_name(name)
    stored = home().folder(spec.name) / "topology.yaml"
    if is_default and stored.exists() and (name is not None or not fresh):
        spec = load_stored_topology(stored, personality=personality).with_name(spec.name)
    spec = spec.with_name(home().folder(spec.name).name)  # an existing lab keeps its spelling
    spec = spec.with_accelerator_of(os.environ)
    if strict:
        spec = spec.with_strict()
    if relay:
        spec = spec.with_relay()
    if bare:
        spec = spec.with_bare_nodes()
    if rootless and fabric not in (None, "netns"):
        raise typer.BadParameter(f"--rootless works only with the netns fabric, not with {fabric}")
    runner = ctx.find_root().obj
    reaper = runner.reaper() if isinstance(runner, ReapingRunner) else None
    previous = find_record(home().folder(spec.name))
    if winrm is None and "winrm" not in spec.model_fields_set and previous and not fresh:
        winrm = bool(previous.endpoints)
    if winrm is not None:
        spec = spec.with_winrm(winrm)
    if spec.winrm:
        from lab.deploy.winrm import check_can_start

        is_joined = previous is not None and not fresh and is_in_other_namespace(previous)
        check_can_start(is_rootless=rootless or is_joined)
    if fresh and not yes and home().folder(spec.name).exists():
        how_to_keep = "leave out --fresh to resume the lab, as after down --keep"
        _confirm_deletion([home().folder(spec.name)], how_to_keep, as_json=as_json)
    if previous is not None and fresh and is_in_other_namespace(previous):
        stop_from_inside(previous, "--keep", "--power-cut")
    was_running = previous is not None and not fresh and previous.is_running()
    if console:
        from lab.console_host.launch import listen, start_console

        listener = ctx.with_resource(listen())
    if was_running:
        enter_lab(spec.name)
    elif rootless:
        from lab.net.netns.rootless import create_user_namespace

        create_user_namespace()
        ctx.with_resource(use_fork_server())  # only one in these namespaces can serve
    resumes = not fresh and home().has_data(spec.name)
    default_fabric = previous.fabric if resumes and previous is not None else "loopback"
    note = progress_printer(as_json)
    fabric_name = fabric or ("netns" if rootless else default_fabric)

    def take_ownership() -> None:
        from lab.deploy.reaper import disown

        if reaper is not None and was_running:  # a batch that repairs a lab leaves it to its owner
            return
        disown(home(), spec.name)
        if reaper is not None:
            reaper.register(spec.name, keep=resumes)

    from lab.commands.resume import resume
    from lab.deploy.form_cluster import bring_up

    changes: list[object] = []
    arguments = (spec, home(), fabric_name, note)
    if resumes:
        work = resume(*arguments, on_checked=take_ownership, on_applied=changes.extend)
    else:
        work = bring_up(*arguments, on_checked=take_ownership, fresh=fresh)
    record: LabRecord = run(cancel_on_signals(work))
    if spec.condition.has_faults and not was_running:
        from lab.faults.condition import apply_faults

        run(apply_faults(record, spec))
    console_url = None
    if console:
        # A browser that is started in a lab's namespaces could not reach the console.
        browser = not as_json and sys.stdout.isatty() and record.fabric != "netns"
        console_url = run(cancel_on_signals(start_console(record, listener, browser=browser)))
    if problems := not_applied(record.state_dir):
        if console_url:
            note(f"Console: {console_url}")
        raise TopologyChanged(
            f"lab {record.name!r} runs, but without {plural(len(problems), 'change')} of its "
            "topology:" + "".join(f"\n  {problem}" for problem in problems)
        )
    kept = [row["lab"] for row in _describe_all() if row["state"] == "stopped"]
    if as_json:
        outcome = {"resumed": resumes, "kept": kept, "changes": list(map(str, changes))}
        print_json({**record.public(), "console": console_url, **outcome})
        return
    is_bare = not (spec.members or resumes)  # since then, a script may have formed a cluster
    next_command = advise("sconfig", next(iter(spec.nodes))) if is_bare else "hvlab status"
    typer.echo(
        f"{record.name} is up: {plural(len(record.nodes), 'node')}, API at {record.api}. "
        f"{'Begin' if is_bare else 'Inspect it'} with {next_command}; "
        "stop it with hvlab down --keep."
    )
    if console_url:
        typer.echo(f"Console: {console_url}")
    elif is_wsl(os.uname().release, os.environ):  # WSL forwards only 127.0.0.1
        typer.echo(
            "That address works only inside WSL. For a browser on Windows, run hvlab console."
        )
    if record.endpoints:
        ports = ", ".join(
            f"{endpoint.node} on port {endpoint.port}" for endpoint in record.endpoints
        )
        typer.echo(f"WinRM at {WINRM_HOST}: {ports}. hvlab inventory prints the credentials.")
    # It is not resumed instead: a script's next `hvlab down --yes` would delete it.
    if kept and is_default and (name is None or not resumes):
        typer.echo(
            f"Kept, and not resumed: {', '.join(kept)}. Resume with "
            f"{advise('up --name', kept[0] if len(kept) == 1 else 'LAB')}."
        )


def _confirm_deletion(folders: Sequence[Path], how_to_keep: str, *, as_json: bool) -> None:
    """Raise DeletionNotConfirmed if these labs have data, unless the user agrees to lose it."""
    from lab.deploy.reaper import temporary_labs

    temporary = temporary_labs(home()) if folders else set()
    if lasting := [folder for folder in folders if folder.name not in temporary]:
        from lab.commands.deletion import describe_data  # deferred: slow to import

        if data := " and ".join(filter(None, map(describe_data, lasting))):
            confirm_deletion((lambda _: None) if as_json else prompt_terminal, data, how_to_keep)


def down(
    name: LabName = None,
    everything: Annotated[
        bool, typer.Option("--all", help="Apply to all labs, including stopped ones.")
    ] = False,
    keep: Annotated[
        bool,
        typer.Option(
            "--keep", help="Save the running VMs and keep the lab. hvlab up resumes both."
        ),
    ] = False,
    power_cut: Annotated[
        bool,
        typer.Option(
            "--power-cut",
            help="With --keep: do not save the running VMs. They lose their memory, and what they "
            "have not written to their disks.",
        ),
    ] = False,
    yes: Yes = False,
    as_json: Json = False,
) -> None:
    """Stop all processes of a lab and delete its VMs, disks and logs, unless --keep is given.

    If the lab has data, such as a written disk, it asks first. A script must pass --yes or --keep.
    """
    if everything and name is not None:
        raise typer.BadParameter("--all and --name are mutually exclusive")
    if power_cut and not keep:
        raise typer.BadParameter("--power-cut needs --keep: without that, the lab is deleted")
    from lab.deploy.reaper import disown
    from lab.deploy.supervisor import save_running_vms, stop_lab

    records = home().labs() if everything else (enter_lab(name),)
    if not (keep or yes):
        folders = [record.state_dir for record in records]
        _confirm_deletion(folders, "--keep to stop the lab and keep it", as_json=as_json)
    note = progress_printer(as_json)
    # A process can enter the namespaces of only one rootless lab and cannot leave them, so each is
    # stopped by a child process.
    rootless_labs = [record for record in records if everything and is_in_other_namespace(record)]
    losses: list[str] = []
    for record in rootless_labs:
        note(f"{record.name}: stopping it from inside its namespaces")
        options = ["--keep" if keep else "--yes"] + ["--power-cut"] * power_cut
        losses += stop_from_inside(record, *options)

    async def end() -> None:
        for record in (lab for lab in records if lab not in rootless_labs):
            if keep and not power_cut:
                tell = partial(_note_about, note, record.name)
                losses.extend(await save_running_vms(record, tell, may_refuse=True))
            note(f"{record.name}: stopping {plural(len(record.processes), 'process', 'processes')}")
            await stop_lab(record, keep=keep)
            disown(home(), record.name)
            if keep and (record.state_dir / FAULT_LIST).exists():
                from lab.faults.healing import discard_faults  # deferred: slow to import

                discard_faults(record.state_dir)  # or healing them would start the programs

    run(end())
    ended = [record.name for record in records]
    cleared = clear_stale_networks() if everything else []
    if losses:
        raise OperationFailed(MEMORY_LOST, f"Stopped: {', '.join(ended)}. {' '.join(losses)}")
    if as_json:
        kept = {"kept": ended} if keep else {}
        print_json({"ended": ended, **kept, **({"cleared": cleared} if cleared else {})})
        return
    for line in cleared:
        note(line)
    summary = f"Stopped: {', '.join(ended)}." if ended else "There are no labs."
    if keep and ended:
        summary += f" Resume with {advise('up --name', ended[0] if len(ended) == 1 else 'LAB')}."
    typer.echo(summary)


def _note_about(note: Callable[[str], None], lab: str, message: str) -> None:
    note(f"{lab}: {message}")


def stop_from_inside(record: LabRecord, *options: str) -> list[str]:
    """Stop a rootless lab from a child process, which can enter its namespaces.

    Return the child's message if the lab was stopped with a loss of memory.
    """
    argv = [*HVLAB, "down", "--name", record.name, "--json", *options]
    done = subprocess.run(argv, check=False, stdout=PIPE, env=child_environment())
    if done.returncode == 0:
        return []
    try:
        error = json.loads(done.stdout)["error"]
    except (ValueError, KeyError):
        raise LabError(f"stopping lab {record.name!r} failed: see the output above") from None
    if error["code"] != MEMORY_LOST:
        raise LabError(f"{record.name}: {error['message']}", error["code"])
    return [error["message"]]


def list_labs(as_json: Json = False) -> None:
    """List the running and stopped labs."""
    rows = _describe_all()
    if as_json:
        print_json(rows)
        return
    if not rows:
        typer.echo("There are no labs.")
        return
    columns = ("lab", "state", "fabric", "nodes", "api")
    lines = [[key.upper() for key in columns]]
    lines += [[str(row[key] or "-") for key in columns] for row in rows]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    for line in lines:
        typer.echo("  ".join(map(str.ljust, line, widths)).rstrip())
    for row in rows:
        if row["problem"]:
            typer.echo(f"{row['lab']}: {row['problem']}")


def _describe_all() -> list[dict[str, Any]]:
    folders = sorted((home().root / "labs").glob("*"))
    return [_describe(folder) for folder in folders if home().has_data(folder.name)]


def _describe(folder: Path) -> dict[str, Any]:
    """Return a lab's row in `hvlab list`."""
    row: dict[str, Any] = {"lab": folder.name, "state": "stopped", "state_dir": str(folder)}
    row |= dict.fromkeys(("fabric", "nodes", "api", "apis", "problem"))
    try:
        record = find_record(folder)
    except LabError as exc:
        return row | {"state": "unreadable", "problem": str(exc)}
    if record is None:
        return row
    row |= {"fabric": record.fabric, "nodes": len(record.nodes)}
    if not record.is_running():
        return row
    if not record.api:
        return row | {"state": "starting"}
    row["apis"] = _apis(record)
    if exited := ", ".join(program.name for program in record.exited()):
        return row | {"state": "degraded", "api": record.api, "problem": f"not running: {exited}"}
    return row | {"state": "running", "api": record.api}


def is_in_other_namespace(record: LabRecord) -> bool:
    if record.fabric != "netns" or record.boot_id != boot_id():
        return False
    from lab.net.netns.rootless import is_in_other_user_namespace

    return is_in_other_user_namespace(record)


def clear_stale_networks() -> list[str]:
    """Remove the networks that interrupted starts left behind. Return a message for each."""
    from lab.deploy.fabrics import FABRICS

    return [line for fabric in FABRICS.values() for line in fabric().clear(home())]


def print_log_tail(path: Path, name: str, lines: int, as_json: bool) -> int:
    """Print the last complete lines of a log, and return the offset after them."""
    content = _read_from(path, 0)
    shown = complete = content[: content.rfind(b"\n") + 1]
    if complete.count(b"\n") < lines:
        shown = _read_from(old_log(path), 0) + complete
    for line in shown.decode(errors="replace").splitlines()[-lines:] if lines else ():
        _print_log_line(name, line, as_json)
    return len(complete)


def _read_from(path: Path, offset: int) -> bytes:
    try:
        with path.open("rb") as file:
            file.seek(offset)
            return file.read()
    except FileNotFoundError:
        return b""


def _print_log_line(name: str, line: str, as_json: bool) -> None:
    if as_json:
        print_json({"program": name, "line": line})
    else:
        typer.echo(f"{name}: {line}")


async def follow_logs(record: LabRecord, offsets: dict[str, int], as_json: bool) -> None:
    """Print new log lines until the lab stops."""
    while record.is_running():
        for name, at in offsets.items():
            path = record.log_path(name)
            if not path.exists() or path.stat().st_size == at:
                continue
            rotated = b""
            if path.stat().st_size < at:
                rotated, at = _read_from(old_log(path), at), 0
            content = _read_from(path, at)
            complete = content[: content.rfind(b"\n") + 1]
            offsets[name] = at + len(complete)
            for line in (rotated + complete).decode(errors="replace").splitlines():
                _print_log_line(name, line, as_json)
        await asyncio.sleep(POLL_INTERVAL_S)


def logs(
    target: Annotated[
        str | None,
        typer.Argument(
            metavar="[NODE|coordinator]",
            help="Show only this process's log. Default: all processes.",
        ),
    ] = None,
    follow: Annotated[
        bool, typer.Option("--follow", "-f", help="Keep printing new lines until the lab stops.")
    ] = False,
    lines: Annotated[
        int, typer.Option(min=0, help="Number of lines to show from the end of each log.")
    ] = 100,
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Print the logs of a lab's processes."""
    record = _enclosing_lab(name) or find_lab(name)
    others = (*record.endpoints, *record.stores, *record.sans, *record.relays)
    programs = (*record.coordinators, *record.nodes, *others)
    names = [program.name for program in programs]
    names += [VM_SWITCH] if record.log_path(VM_SWITCH).exists() else []
    if target is not None:
        if target not in names and target in lab_names():
            raise UsageError(f"{target} is a lab: try {advise('logs --name', target)}")
        if target not in names:
            record.node(target)  # raises an error that lists the nodes
        names = [target]
    offsets = {
        program_name: print_log_tail(record.log_path(program_name), program_name, lines, as_json)
        for program_name in names
    }
    if follow:
        run(follow_logs(record, offsets, as_json))


def schema() -> None:
    """Print the JSON Schema of topology files, for use in editors."""
    from lab.topology.topology import topology_schema

    typer.echo(json.dumps(topology_schema(), indent=2))


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples("hvlab up sample", "hvlab up my-lab.yaml --name staging", "hvlab up --json")
    )(up)
    app.command(epilog=examples("hvlab down", "hvlab down --keep", "hvlab down --all --yes"))(down)
    app.command("list", epilog=examples("hvlab list", "hvlab list --json"))(list_labs)
    app.command(epilog=examples("hvlab logs node1 --follow", "hvlab logs coordinator"))(logs)
    app.command(epilog=examples("hvlab schema > topology.schema.json"))(schema)
