"""Read an experiment file and expand it into cases. See docs/reference/experiments.md."""

import contextlib
import functools
import itertools
import json
import math
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Any

from pydantic import Field, ValidationError

from agent.policies.io.loader import load_policies
from coordinator.io.api.schemas.requests import CreateBody, MigrateBody
from lab.errors import TopologyError
from lab.experiment.testbed import VM, Case, Load
from lab.topology.marked_yaml import FILE_BYTES_MAX, KeyPath, did_you_mean, dotted, read_yaml
from lab.topology.parts import Part
from lab.topology.topology import Topology, find_topology
from lab.topology.values import parse_link_rate
from protocol.errors import Refused
from protocol.io.text_file import read_text_file
from protocol.names import VmSpec
from protocol.traces.io.files import load_trace_for
from protocol.units import parse_rate, parse_seconds, parse_size
from protocol.workload import parse_workload, resolve_trace

CASES_MAX, REPEATS_MAX = 1000, 1000
DEFAULTS = {"memory": "256MiB", "workload": "idle", "fill": "random", "policy": "2008r2"}
OPTIONS = [key for key in MigrateBody.model_fields if key not in ("to", "priority", "storage")]
SETTINGS = ("name", "memory", "workload", "fill", "link", *OPTIONS)
RESULTS = ("total_s", "prepare_s", "blackout_s", "gap_s", "rounds", "pages", "wire_bytes", "cpu_s")
COLUMNS = ("case", "repeat", "outcome", "reason", *RESULTS, "verified", "stolen_share")
_PLACEHOLDER = re.compile(r"\{(\w+)\}")


class Plot(Part):
    x: str
    y: str


class _File(Part):
    name: str = ""
    about: str = ""
    topology: str = ""
    policies: list[str] = Field([])
    repeats: int = Field(3, ge=1, le=REPEATS_MAX)
    timeout: str = "600s"
    fixed: dict[str, Any] = Field({})
    factors: dict[str, Annotated[list[Any], Field(min_length=1)]] = Field({})
    cases: list[dict[str, Any]] = Field([])
    baseline: str | dict[str, Any] = Field({})
    plots: list[Plot] = Field([], max_length=20)


@dataclass(frozen=True)
class Trial:
    """A case with its VM size, its link rate (0: unshaped), and the factors' values as typed."""

    case: Case
    memory_bytes: int
    link_bytes_per_s: int
    levels: Mapping[str, Any]
    entry: str
    """The name of its entry in `cases`, unless that name depends on a factor."""

    @property
    def rate_bytes_per_s(self) -> int:
        """The lower of the rate limit and the link rate; 0 without either."""
        limit = MigrateBody.model_validate_json(json.dumps(self.case.options)).rate
        return min(filter(None, (limit, self.link_bytes_per_s)), default=0)

    @property
    def least_s(self) -> float:
        """A rough duration: creating the VM, and sending its memory once."""
        return 2 + self.memory_bytes / (self.rate_bytes_per_s or 1e9)


@dataclass(frozen=True)
class Experiment:
    """A validated experiment. Without a `topology`, it runs on two nodes that fit its VMs."""

    name: str
    about: str
    trials: Sequence[Trial]
    baseline: str
    repeats: int
    timeout_s: float
    plots: Sequence[Plot]
    topology: Topology | None
    policies: tuple[str, ...]


def quantities(values: Sequence[Any]) -> tuple[str, list[float]]:
    """Return the unit and the numbers of a factor's values; no numbers unless all are alike."""
    if all(type(value) in (int, float) for value in values):
        return "", list(values)
    for unit, parse in (("s", parse_seconds), ("bytes", parse_size), ("bytes_per_s", parse_rate)):
        with contextlib.suppress(ValueError):
            return unit, [parse(str(value)) for value in values]
    return "", []


def load_experiment(path: Path) -> Experiment:
    """Read and check every case. Raises TopologyError with the line of the first problem."""
    try:
        document = read_yaml(read_text_file(path, FILE_BYTES_MAX), str(path))
    except OSError as error:
        raise TopologyError(f"cannot read the experiment {path}: {error.strerror}") from error
    try:
        return _expand(_parse(document.data), path)
    except _Invalid as invalid:
        place, message = invalid.args
        raise document.error(place, f"{dotted(place) or 'the file'}: {message}") from None


class _Invalid(Exception):
    """Its arguments are a place in the file and a message."""


@contextlib.contextmanager
def _at(place: KeyPath) -> Iterator[None]:
    try:
        yield
    except (ValueError, Refused, TopologyError) as error:
        raise _Invalid(place, str(error)) from None


def _require(word: str, known: Sequence[str], what: str, place: KeyPath) -> None:
    if word not in known:
        raise _Invalid(place, f"unknown {what} {word!r}: {did_you_mean(word, known)}")


def _message(error: Any) -> str:
    return str(error["msg"]).removeprefix("Value error, ")


def _parse(data: Any) -> _File:
    if not isinstance(data, dict):
        raise _Invalid((), "expected a mapping with keys such as fixed, factors and repeats")
    for key in data:
        _require(key, list(_File.model_fields), "key", (key,))
    try:
        file = _File.model_validate({k: v for k, v in data.items() if v is not None})
    except ValidationError as error:
        raise _Invalid(error.errors()[0]["loc"], _message(error.errors()[0])) from None
    count = math.prod(map(len, file.factors.values())) * max(1, len(file.cases))
    if count > CASES_MAX:
        raise _Invalid(("factors",), f"{count} cases: the limit is {CASES_MAX}; use fewer values")
    return file


def _expand(file: _File, path: Path) -> Experiment:
    with _at(("topology",)):
        topology = find_topology(file.topology, path.parent) if file.topology else None
        if topology and len(topology.members) < 2:
            raise ValueError("a migration needs a cluster of at least two nodes")
    own = [str((path.parent / name).resolve()) for name in file.policies]
    policies = tuple(dict.fromkeys([*(topology.policies if topology else ()), *own]))
    with _at(("policies",)):
        registry = load_policies([Path(name) for name in policies])
    trials: dict[str, Trial] = {}
    check_trace = functools.lru_cache(maxsize=16)(load_trace_for)
    for given in _combinations(file):
        trial = _trial(given, file, path.parent, check_trace)
        with _at(given["policy"][1]):
            registry.find(trial.case.policy)
        if trials.setdefault(trial.case.name, trial) is not trial:
            message = f"two cases are named {trial.case.name!r}: remove or rename one"
            raise _Invalid(("cases" if file.cases else "factors",), message)
    for number, plot in enumerate(file.plots):
        _require(plot.x, [*file.factors, "case"], "factor", ("plots", number, "x"))
        _require(plot.y, RESULTS, "result", ("plots", number, "y"))
    with _at(("timeout",)):
        if not 1 <= (timeout_s := parse_seconds(file.timeout)) <= 86400:
            raise ValueError(f"{file.timeout} is out of range: choose 1s to 86400s")
    x = "case" if file.cases else next(reversed(file.factors), "case")
    plots = file.plots or [Plot(x=x, y=y) for y in ("total_s", "blackout_s", "wire_bytes")]
    baseline = _baseline(file.baseline, trials)
    common = (file.name or path.stem, file.about, list(trials.values()), baseline, file.repeats)
    return Experiment(*common, timeout_s, plots, topology, policies)


def _baseline(wanted: str | dict[str, Any], trials: Mapping[str, Trial]) -> str:
    for name, trial in trials.items():
        if name == wanted or (isinstance(wanted, dict) and _has(trial, wanted)):
            return name
    raise _Invalid(("baseline",), f"no case matches {wanted}: {did_you_mean(str(wanted), trials)}")


def _has(trial: Trial, wanted: Mapping[str, Any]) -> bool:
    return all(trial.levels.get(key) == _scalar(key, value, ()) for key, value in wanted.items())


def _scalar(key: str, value: Any, place: KeyPath) -> Any:
    if not isinstance(value, str | int | float):
        raise _Invalid(place, "expected one value; quote text that contains a comma or a {factor}")
    is_off = value is False and key in ("name", "compress", "verify")  # YAML reads off as false
    return "off" if is_off else value


def _combinations(file: _File) -> Iterator[dict[str, tuple[Any, KeyPath]]]:
    """Yield each case's settings and factors, with the place that sets each."""
    used = _PLACEHOLDER.findall(str([file.fixed, file.cases, file.factors]))
    for key in file.factors:
        _require(key, [*SETTINGS, *used], "factor", ("factors", key))
        if {key, f"{key}_s", f"{key}_bytes"} & {*COLUMNS, "round", "seconds"}:
            raise _Invalid(("factors", key), "a column of the results has this name: rename it")
    for (number, case), *levels in itertools.product(
        enumerate(file.cases or [{}]), *map(enumerate, file.factors.values())
    ):
        given: dict[str, tuple[Any, KeyPath]] = {}
        for place, part in (((), DEFAULTS), (("fixed",), file.fixed), (("cases", number), case)):
            for key, value in part.items():
                _require(key, SETTINGS, "setting", (*place, key))
                if place and key in file.factors:
                    raise _Invalid((*place, key), "it is also a factor: remove one of the two")
                given[key] = value, (*place, key)
        for key, (index, value) in zip(file.factors, levels, strict=True):
            given[key] = value, ("factors", key, index)
        yield {key: (_scalar(key, *entry), entry[1]) for key, entry in given.items()}


def _trial(
    given: Mapping[str, tuple[Any, KeyPath]],
    file: _File,
    folder: Path,
    check: Callable[[VmSpec], object],
) -> Trial:
    levels = {key: given[key][0] for key in file.factors}
    values = {key: value for key, (value, _) in given.items() if key in SETTINGS}
    for key, value in values.items():
        for word in _PLACEHOLDER.findall(str(value)):
            _require(word, list(levels), "factor", given[key][1])
            is_whole = value == f"{{{word}}}"
            text = str(values[key]).replace(f"{{{word}}}", str(levels[word]))
            values[key] = levels[word] if is_whole else text
    with _at(given["workload"][1]):
        workload = resolve_trace(str(values["workload"]), folder)
    options = {key: value for key, value in values.items() if key in OPTIONS}
    try:
        MigrateBody.model_validate_json(json.dumps(options))
        guest = {"memory": values["memory"], "workload": workload, "fill": values["fill"]}
        vm = CreateBody.model_validate_json(json.dumps({"name": VM, **guest}))
    except ValidationError as error:
        first = error.errors()[0]
        key = str(first["loc"][0]) if first["loc"] else "workload"
        raise _Invalid(given[key][1], f"invalid {key} {values[key]!r}: {_message(first)}") from None
    with _at(given["link"][1] if "link" in given else ()):
        link = parse_link_rate(values["link"]) if values.get("link") else 0
    parsed = parse_workload(workload)
    if parsed.trace:
        with _at(given["workload"][1]):
            check(VmSpec(vm.memory, parsed, vm.fill, 0))
    sizes = parsed.rate_bytes_per_s, parsed.set_bytes
    load = Load(workload, workload.partition(":")[0], *sizes, values["fill"], workload)
    named = _PLACEHOLDER.findall(str(given.get("name", "")))
    words = [f"{key}={value}" for key, value in levels.items() if key not in (*named, "name")]
    name = ", ".join(filter(None, (str(values.get("name", "")), *words))) or "default"
    policy, verify = options.pop("policy"), options.pop("verify", "off")
    entry = "" if named or "name" in levels else str(values.get("name", ""))
    return Trial(Case(name, load, policy, options, verify), vm.memory, link, levels, entry)
