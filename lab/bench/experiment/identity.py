"""What decides an experiment's results, and so which runs may be repeats of each other.

The design and its input files are the user's, so a folder refuses others. The conditions, such as
the machine and the versions, change without the user's doing, so then all runs are done again.
"""

import hashlib
import json
from collections.abc import Iterator, Sequence
from importlib.metadata import version
from pathlib import Path

from lab.bench.experiment.design import Experiment, settings_of
from lab.bench.experiment.labs import OWN_LAB, LabChoice
from lab.bench.experiment.machine_features import machine_features
from lab.bench.experiment.qemu.guests import installed_version
from lab.bench.experiment.runs import Run
from lab.bench.experiment.saved import JOURNAL, changed_facts, facts_of
from lab.common.errors import TopologyError
from lab.containers.image import source_hash
from lab.report.page import Machine
from lab.topology.topology import VM_FILE_KEYS
from protocol.version import VERSION
from protocol.workload import BUILTIN_TRACES, parse_workload

LIBRARIES = ("numpy", "uvloop", "zstandard", "lz4")
DIGEST_CHARS = 12


def start_entry(experiment: Experiment, *, predict: bool, lab: LabChoice) -> Run:
    """Return the journal's entry for a start of the experiment, here and now."""
    start = {
        "design": _fingerprint(experiment, predict, lab),
        "inputs": _input_digests(experiment),
        "machine": str(Machine.current()),
        "features": machine_features(),
        "versions": installed_versions(),
        "source": source_hash()[:DIGEST_CHARS],
        "lab": str(lab),
        "warmup": experiment.warmup,
        "timeout_s": experiment.timeout_s,
        "repeats": experiment.repeats,
        "main_result": experiment.main_result,
        "results_to_judge": experiment.results_to_judge(),
        "settings": {case.name: settings_of(case) for case in experiment.cases},
    }
    if experiment.has_qemu and (qemu := installed_version()):
        start["versions"] = {**installed_versions(), "QEMU": qemu}
    if experiment.former_names:
        start["former_names"] = experiment.former_names
    if experiment.topology:
        stated = experiment.topology.model_dump_json(exclude_unset=True)
        start["topology"] = _hash(stated)[:DIGEST_CHARS]
    if files := [Path(name).read_bytes() for name in experiment.policies]:
        start["policies"] = _hash(repr(files))[:DIGEST_CHARS]
    return start


def _input_files(experiment: Experiment) -> Iterator[str]:
    vms = experiment.topology.vms.values() if experiment.topology else ()
    workloads = [case.workload for case in experiment.cases] + [vm.workload for vm in vms]
    for workload in workloads:
        if (trace := parse_workload(workload).trace) not in ("", *BUILTIN_TRACES):
            yield trace
    for vm in vms:
        yield from filter(None, (getattr(vm, key) for key in VM_FILE_KEYS))


def _input_digests(experiment: Experiment) -> dict[str, str]:
    """Hash the files by name, without their folder, so that a copy elsewhere compares as equal."""
    digests: dict[str, list[str]] = {}
    for path in map(Path, dict.fromkeys(_input_files(experiment))):
        # An image can be a folder. A missing file is reported when its VM is created.
        members = sorted(path.rglob("*")) if path.is_dir() else [path]
        for member in filter(Path.is_file, members):
            with member.open("rb") as file:
                digest = hashlib.file_digest(file, "sha256").hexdigest()
            digests.setdefault(path.name, []).append(digest)
    return {name: _hash(" ".join(each))[:DIGEST_CHARS] for name, each in digests.items()}


def require_same_inputs(starts: Sequence[Run], now: Run, folder: Path) -> None:
    for start in starts:
        inputs = start.get("inputs", {})  # releases up to 0.7.0 did not record them
        if changed := [name for name in inputs if inputs[name] != now["inputs"].get(name)]:
            raise TopologyError(
                f"{', '.join(changed)} changed after the runs in {folder / JOURNAL}: choose "
                "another folder with --output"
            )


def changed_conditions(start: Run, now: Run) -> list[str]:
    """Return what `start` has recorded, and is different now."""
    before = facts_of(start)
    current = {key: value for key, value in facts_of(now).items() if key in before}
    return changed_facts(before, current, "not recorded")


def installed_versions() -> dict[str, str]:
    return {"hvlab": VERSION, **{name: version(name) for name in LIBRARIES}}


def _fingerprint(experiment: Experiment, predict: bool, lab: LabChoice) -> str:
    """Hash what determines the measurements. Repeats, the baseline and plots may change."""
    files = [Path(name).read_bytes() for name in experiment.policies]
    topology = experiment.topology and experiment.topology.model_dump_json()
    text = repr((experiment.cases, topology, files, predict))
    conditions = [case.conditions.stated() for case in experiment.cases]
    if any(conditions) or lab != OWN_LAB:  # otherwise it is the hash of earlier releases
        text += repr((conditions, str(lab)))
    if settings := [case.cluster.stated() for case in experiment.cases if case.cluster]:
        text += json.dumps(settings, sort_keys=True)
    return _hash(text)


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def as_begun(
    experiment: Experiment, design: object, folder: Path, *, predict: bool, lab: LabChoice = OWN_LAB
) -> Experiment:
    """Return the version of the experiment that has the fingerprint in the folder's journal."""
    versions = [experiment]
    if experiment.as_parsed:
        versions.append(experiment.as_parsed)
    for candidate in versions:
        if _fingerprint(candidate, predict, lab) == design:
            return candidate
    raise TopologyError(
        f"{folder / JOURNAL} has runs of other cases, policy code, topology or lab: choose "
        "another folder with --output"
    )
