"""Carries an edited topology file into its Compose lab, by way of the image.

Compose notices only changes of its own file and of images. So each `up` builds, and the build runs
`python -m lab.containers.edited_topology FOLDER`. A mistake fails the build, before any container
has changed. A valid edit changes the image, for which Compose starts the lab again.

The Compose file has the *original* topology, from which it was generated.
"""

import contextlib
import hashlib
import os
import re
import shlex
import sys
from collections.abc import Callable, Collection, Iterable, Mapping
from pathlib import Path

from lab.common.errors import LabError
from lab.containers.complete_file import (
    FILE_VARIABLE,
    FOLDER_SERVICE,
    TOPOLOGY_VARIABLE,
    complete_document,
    with_moved_subnets,
)
from lab.containers.compose_yaml import Document
from lab.deploy.applied import describe_problems, read_applied, write_held_back
from lab.deploy.remedy import ONLY_NEW_LAB
from lab.topology.changes import Change, Kind, compare, settings_of
from lab.topology.constants import COMPOSE
from lab.topology.marked_yaml import FILE_BYTES_MAX
from lab.topology.topology import (
    VM_FILE_KEYS,
    Topology,
    dump_topology,
    parse_topology,
)
from lab.topology.unemulated import require_emulated
from protocol.io.atomic_file import replace_file
from protocol.io.text_file import read_text_file
from protocol.windows.personalities import Personality

IMAGE_FOLDER = Path("/opt/topology")
RUN_COMMAND = "docker compose -p hvlab-run -f run.yaml run --rm --build -v .:/work"
"""Under the lab's own project name, Compose would call the lab's containers orphans."""

WANTED = "wanted.yaml"
"""The edited topology in the lab's folder, while some of it is held back."""

Remedies = Mapping[tuple[str, ...], str | None]
"""The advice for changes, by their paths. None means that the cluster has the change."""


def store_in_image(environ: Mapping[str, str], compose_folder: Path, image_folder: Path) -> None:
    """Raises LabError if the file has a mistake, or does not fit the Compose file."""
    image_folder.mkdir(exist_ok=True)
    if not (name := environ.get(FILE_VARIABLE)):
        return
    try:
        text = read_text_file(compose_folder / name, FILE_BYTES_MAX)
    except OSError as error:
        raise LabError(
            f"cannot read {name} ({error.strerror}): put it back into the folder compose"
        ) from error
    original = parse_topology(environ[TOPOLOGY_VARIABLE], TOPOLOGY_VARIABLE)
    edited = _with_original_paths(parse_topology(text, name, is_typed=True), original)
    require_emulated(edited, COMPOSE, stored=original)
    if changes := _container_changes(original, edited):
        raise LabError(
            f"{name} needs other containers ({changes}). {_eviction_advice(original, edited)}"
            "Write the Compose file again, and then run docker compose up --remove-orphans:"
            f"\n\n    {_rewrite_command(name, edited)}\n"
        )
    (image_folder / _stored_name(environ)).write_text(dump_topology(edited), encoding="utf-8")


def _eviction_advice(original: Topology, edited: Topology) -> str:
    removed = ", ".join(node for node in original.members if node not in edited.nodes)
    return removed and f"If the lab runs, first drain {removed} and use hvlab node evict. "


def topology_to_start(
    environ: Mapping[str, str], image_folder: Path, lab_folder: Path, warn: Callable[[str], None]
) -> Topology:
    text = environ[TOPOLOGY_VARIABLE]
    if not (name := environ.get(FILE_VARIABLE)):
        return parse_topology(text, TOPOLOGY_VARIABLE)
    # Other labs and run.yaml build an image of the same name, which must not undo an edit.
    built = image_folder / _stored_name(environ)
    kept = lab_folder / built.name
    if built.exists():
        kept.write_bytes(built.read_bytes())
    else:
        warn(
            f"{name} was not read, because this Compose file has not built the image. "
            "After an edit, run docker compose up --build."
        )
    if kept.exists():
        text = kept.read_text(encoding="utf-8")
    return with_moved_subnets(parse_topology(text, name), environ)


def hold_back(wanted: Topology, lab_folder: Path, remedies: Remedies | None = None) -> Topology:
    """Return the topology to run, and record in the folder what it lacks of `wanted`.

    The build cannot refuse a change that an existing lab cannot follow, since it does not know
    whether the lab exists. The console calls this again with `remedies`, once the cluster runs.
    """
    remedies = remedies or {}
    made = [path for path, remedy in remedies.items() if remedy is None]
    topology = _without_fixed_changes(wanted, lab_folder, made)
    changes = compare(settings_of(topology), settings_of(wanted))
    lines = describe_problems(
        (change, remedies.get(change.path) or _why_held_back(change, made)) for change in changes
    )
    write_held_back(lab_folder, lines)
    if changes:
        replace_file(lab_folder / WANTED, dump_topology(wanted))
    else:
        (lab_folder / WANTED).unlink(missing_ok=True)
    return topology


def _why_held_back(change: Change, made: Collection[tuple[str, ...]]) -> str:
    if change.kind is Kind.FIXED and change.path not in made:
        return ONLY_NEW_LAB.describe(again="")
    return "it goes with another change that was not applied"


def _without_fixed_changes(
    wanted: Topology, lab_folder: Path, made: Collection[tuple[str, ...]]
) -> Topology:
    path = lab_folder / "topology.yaml"
    if not path.exists():
        return wanted
    stored = parse_topology(path.read_text(encoding="utf-8"), str(path))
    applied = read_applied(lab_folder)
    changes = compare(applied.settings if applied else settings_of(stored), settings_of(wanted))
    topology = wanted
    for change in changes:
        if change.kind is not Kind.FIXED or change.path in made:
            continue
        with contextlib.suppress(LabError):  # the rest of the file needs the change
            candidate = parse_topology(dump_topology(_reverted(topology, stored, change)))
            if not _container_changes(candidate, wanted):
                topology = candidate
    return topology


def _reverted(topology: Topology, stored: Topology, change: Change) -> Topology:
    """Return the topology with the stored value of the changed section, or key of a node."""
    section = change.path[0]
    update = {section: getattr(stored, section)}
    if change.matches("nodes.*.*") and change.path[1] in stored.nodes:
        name, key = change.path[1:3]
        node = topology.nodes[name].model_copy(update={key: getattr(stored.nodes[name], key)})
        update["nodes"] = {**topology.nodes, name: node}
    timing = topology.timing
    default_threshold = Personality(topology.personality).heartbeat_threshold
    if section == "personality" and timing.threshold == default_threshold:
        update["timing"] = timing.model_copy(update={"threshold": stored.timing.threshold})
    return topology.model_copy(update=update)


def _stored_name(environ: Mapping[str, str]) -> str:
    """Return a name that differs for each Compose file, since the edit was checked against one."""
    identity = f"{environ[FILE_VARIABLE]}\n{environ[TOPOLOGY_VARIABLE]}"
    return f"edited-{hashlib.sha256(identity.encode()).hexdigest()[:16]}.yaml"


def _container_changes(original: Topology, edited: Topology) -> str:
    before = _services_and_networks(original)
    after = _services_and_networks(edited)
    names_by_change = {
        "new": [name for name in after if name not in before],
        "removed": [name for name in before if name not in after],
        "changed": [name for name in after if name in before and before[name] != after[name]],
    }
    return "; ".join(
        f"{change}: {', '.join(names)}" for change, names in names_by_change.items() if names
    )


def _services_and_networks(topology: Topology) -> Document:
    spec = complete_document(topology, has_vm_proxies=True)
    del spec["services"][FOLDER_SERVICE]["environment"][TOPOLOGY_VARIABLE]
    networks = {f"network {name}": network for name, network in spec["networks"].items()}
    return {**spec["services"], **networks}


def _rewrite_command(name: str, topology: Topology) -> str:
    output = f"compose.{name.removeprefix('topology.')}"
    command = shlex.join(
        ["hvlab", "topology", "compose", name, "--build", "..", "--output", output]
    )
    if _named_files(topology):  # their paths must be those of the host
        return f"""{RUN_COMMAND} -v "$PWD:$PWD" -w "$PWD" {command}"""
    return f"{RUN_COMMAND} {command}"


def _named_files(topology: Topology) -> list[str]:
    of_vms = (getattr(vm, key) for vm in topology.vms.values() for key in VM_FILE_KEYS)
    put_in = (file for vm in topology.vms.values() for file in (vm.files or {}).values())
    return [*topology.policies, *filter(None, of_vms), *put_in]


def _with_original_paths(edited: Topology, original: Topology) -> Topology:
    """Make relative paths absolute. Only the original tells where the host has the files."""
    known = _named_files(original)
    vms = {}
    for name, vm in edited.vms.items():
        paths = {key: _find_path(path, known) for key in VM_FILE_KEYS if (path := getattr(vm, key))}
        files = vm.files and {at: _find_path(file, known) for at, file in vm.files.items()}
        vms[name] = vm.model_copy(update={**paths, "files": files})
    policies = tuple(_find_path(policy, known) for policy in edited.policies)
    return edited.model_copy(update={"policies": policies, "vms": vms})


def _find_path(given: str, known: Iterable[str]) -> str:
    tail = re.sub(r"^(~/|(\.\./)+)", "", os.path.normpath(given))
    return min((path for path in known if path.endswith(f"/{tail}")), key=len, default=given)


if __name__ == "__main__":
    try:
        store_in_image(os.environ, Path(sys.argv[1]), IMAGE_FOLDER)
    except LabError as refusal:
        sys.exit(f"hvlab: the lab is unchanged: {refusal}")
