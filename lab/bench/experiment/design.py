"""Read an experiment file and expand it into cases. See docs/reference/experiments.md."""

import contextlib
import difflib
import functools
import itertools
import json
import math
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Annotated, Any

from pydantic import BeforeValidator, Field, ValidationError

from agent.memory.io.guest_memory import check_memory_size
from agent.policies.io.loader import load_policies
from coordinator.migration.io.options import OPTION_FIELDS
from coordinator.migration.io.schemas import MigrateBody
from coordinator.properties import PROPERTIES
from coordinator.vms.io.creation_schemas import CreateBody
from lab.bench.experiment import cluster_design, cluster_settings
from lab.bench.experiment.case import Case
from lab.bench.experiment.cluster_settings import ClusterSettings, is_cluster_setting
from lab.bench.experiment.conditions import PARSERS, Conditions
from lab.bench.experiment.qemu import settings as qemu_settings
from lab.bench.experiment.runs import RESULTS
from lab.bench.experiment.testbed import VM, two_nodes
from lab.common.errors import TopologyError
from lab.topology.checks import NETWORKS_MAX
from lab.topology.marked_yaml import FILE_BYTES_MAX, KeyPath, did_you_mean, dotted, read_yaml
from lab.topology.parts import Part
from lab.topology.topology import Topology, find_topology, parse_topology
from lab.topology.values import parse_fraction, parse_link_rate
from protocol.errors import Refused
from protocol.io.text_file import read_text_file
from protocol.migration_options import MigrationOptions
from protocol.names import Fill, VmSpec
from protocol.traces.io.files import load_trace_for
from protocol.units import (
    exact_bit_rate,
    exact_size,
    parse_bytes,
    parse_rate,
    parse_seconds,
    require_units,
)
from protocol.workload import (
    check_combined_memory,
    check_workload_disks,
    find_unused_option,
    parse_workload,
    resolve_trace,
    uses_disk,
)

BUILTIN = Path(__file__).with_name("builtin")
CASES_MAX, REPEATS_MAX = 1000, 1000
FACTORS_MAX, TEXT_CHARS_MAX = 100, 4096
"""Every case has a copy of each factor and setting."""

DEFAULTS = {"memory": "256MiB", "workload": "idle", "fill": "random", "policy": "2008r2"}
OPTIONS = [key for key in MigrateBody.model_fields if key not in ("to", "priority", "storage")]
_MIGRATION_SETTINGS = ("name", "memory", "workload", "fill", "link", "qemu", *OPTIONS, *PARSERS)
SETTINGS = (*_MIGRATION_SETTINGS, *cluster_settings.PARSERS, "properties", "networks")
_RESERVED_COLUMNS = (
    *("case", "repeat", "outcome", "reason", "total_s", "prepare_s", "blackout_s", "gap_s"),
    *("rounds", "pages", "wire_bytes", "cpu_s", "verified", "stolen_share"),
)
"""No factor may have these names. Later columns give way to a factor, as older files need."""

COLUMNS = (
    *_RESERVED_COLUMNS,
    *("copy_s", "lost_work_s", "competing_share", "theory_s", "bottleneck", "machine_busy"),
    *("outage_s", "detection_s", "recovery_s", "bound_min_s", "bound_max_s"),
    *("client_wait_s", "dropped_connections"),
    *("disk_bytes_per_s", "disk_latency_s", "disk_stall_s", "unobserved"),
    *("operation_outcome", "restarts", "fallback", "no_effect", "dirty_tracker"),
    *("response_p50_s", "response_p99_s", "requests", "guest_bytes_per_s", "stopped_at_limit"),
    "transfer_s",
)
_CHOICES = ("fill", "compress", "clear_dirty", "verify", "qemu")
_COUNTS_AND_FLAGS = ("streams", "level", "reuse", "checksum", "encrypt", "stripe")
_TEXT_KEYS = ("name", "about", "topology", "timeout", "baseline", "policies")
_NETWORK_KEYS = ("migration_network", "competing_network")
_OR_ONE = BeforeValidator(lambda value: value if isinstance(value, list) else [value])
_PLACEHOLDER = re.compile(r"\{(\w+)\}")


class Plot(Part):
    x: str
    y: str


class _File(Part):
    name: str = ""
    about: str = ""
    topology: str = ""
    policies: Annotated[list[str], _OR_ONE] = Field([])
    repeats: int = Field(3, ge=1, le=REPEATS_MAX)
    warmup: int = Field(1, ge=0, le=REPEATS_MAX)
    timeout: str = "600s"
    fixed: dict[str, Any] = Field({})
    factors: dict[str, Annotated[list[Any], Field(min_length=1), _OR_ONE]] = Field({})
    cases: list[dict[str, Any]] = Field([])
    baseline: str | dict[str, Any] = Field({})
    plots: Annotated[list[Plot], Field(max_length=20), _OR_ONE] = Field([])


@dataclass(frozen=True)
class Experiment:
    """A validated experiment. Without a `topology`, it runs on nodes that fit its VMs."""

    name: str
    about: str
    cases: Sequence[Case]
    baseline: str
    repeats: int
    timeout_s: float
    plots: Sequence[Plot]
    topology: Topology | None
    policies: tuple[str, ...]
    matched_baselines: Mapping[str, str]
    """For each case, the case that has the baseline's values and the same other factors."""

    is_builtin: bool = False
    warmup: int = 1
    main_result: str = "copy_s"
    """The result that answers the experiment's question."""

    warnings: Sequence[str] = ()
    has_default_plots: bool = False
    as_parsed: "Experiment | None" = None
    """The same with the names of releases up to 0.8.0, as `False` for `off`, if any differs."""

    @property
    def former_names(self) -> dict[str, str]:
        """For each case whose name has changed, its name in `as_parsed`."""
        pairs = zip(self.cases, (self.as_parsed or self).cases, strict=False)
        return {case.name: former.name for case, former in pairs if case.name != former.name}

    @property
    def plotted(self) -> list[str]:
        """The results that the report answers with, and that `hvlab compare` judges."""
        return list(dict.fromkeys(plot.y for plot in self.plots))

    def results_to_judge(self) -> dict[str, bool]:
        """Return the plotted results, each with whether a comparison must decide it to pass.

        A default plot, such as a blackout of 2 ms, is often too noisy for that.
        """
        return {key: key == self.main_result or not self.has_default_plots for key in self.plotted}

    @property
    def has_qemu(self) -> bool:
        return any(case.qemu for case in self.cases)

    @functools.cached_property
    def _cluster_topology(self) -> Topology:
        return self.topology or cluster_design.default_topology(self.cases)

    def topology_for(self, case: Case) -> Topology:
        if case.cluster:
            topology = cluster_design.with_links(self._cluster_topology, case.cluster)
            return topology.model_copy(update={"policies": self.policies})
        largest = max(other.memory_bytes for other in self.cases)
        kept = any(other.options.get("reuse") for other in self.cases)
        topology = self.topology or two_nodes(largest, kept=kept)
        shape = {"rate": case.link_bytes_per_s} if case.link_bytes_per_s else {}
        networks = {
            name: network.model_copy(update=shape) for name, network in topology.networks.items()
        }
        return topology.model_copy(update={"networks": networks, "policies": self.policies})


def settings_of(case: Case) -> dict[str, Any]:
    """Return what the case sets, for the record of a run."""
    return {
        "memory": exact_size(case.memory_bytes),
        "workload": case.workload,
        "fill": case.fill,
        "policy": case.policy,
        "verify": case.verify,
        "link": exact_bit_rate(case.link_bytes_per_s) if case.link_bytes_per_s else "off",
        **case.options,
        **({"qemu": case.qemu} if case.qemu else {}),
        **case.conditions.stated(),
        **(case.cluster.stated() if case.cluster else {}),
    }


def quantities(values: Sequence[Any]) -> tuple[str, list[float]]:
    """Return the unit and the numbers of a factor's values; no numbers unless all are alike."""
    if all(type(value) in (int, float) for value in values):
        return "", list(values)
    parsers: dict[str, Callable[[str], float]] = {
        "s": parse_seconds,
        "bytes": parse_bytes,
        "bytes_per_s": parse_rate,
        "share": parse_fraction,
    }
    for unit, parse in parsers.items():
        with contextlib.suppress(ValueError):
            return unit, [parse(str(value)) for value in values]
    return "", []


def read_experiment(path: Path) -> tuple[Path, str]:
    """Return the file and its text. A name without a suffix that is no file is a built-in one."""
    if not path.suffix and not path.is_file():
        names = {file.relative_to(BUILTIN).with_suffix("") for file in BUILTIN.rglob("*.yaml")}
        if path not in names:
            known = ", ".join(sorted(map(str, names)))
            raise TopologyError(f"{path} is not a file or a built-in experiment: choose {known}")
        path = BUILTIN / path.with_suffix(".yaml")
    try:
        return path, read_text_file(path, FILE_BYTES_MAX)
    except OSError as error:
        raise TopologyError(f"cannot read the experiment {path}: {error.strerror}") from error


def load_experiment(path: Path, *, for_running_lab: bool = False) -> Experiment:
    """Read and check every case. Raises TopologyError with the line of the first problem.

    The names of a running lab's networks and hosts are checked only when the run begins.
    """
    path, text = read_experiment(path)
    document = read_yaml(text, str(path), _is_text)
    as_typed = read_yaml(text, str(path), lambda place: place[:1] == ("factors",)).data
    try:
        file = _parse(document.data)
        spellings = _flatten(as_typed.get("factors") or {}, ("factors",))
        return _expand(file, spellings, path, for_running_lab=for_running_lab)
    except _Invalid as invalid:
        place, message = invalid.args
        place = _as_written(place, document.data)
        raise document.error(place, f"{dotted(place) or 'the file'}: {message}") from None


def _as_written(place: KeyPath, data: Any) -> KeyPath:
    """Undo `_flatten` in a place, so that an error has the right line."""
    for depth, key in enumerate(place):
        if isinstance(data, dict) and isinstance(key, str) and key not in data:
            nested = ["properties", key] if key in PROPERTIES else key.split(".")
            return (*place[:depth], *nested, *place[depth + 1 :])
        try:
            data = data[key]
        except (LookupError, TypeError):
            break
    return place


def _flatten(part: Any, place: KeyPath) -> Any:
    """Give each entry of `properties` and `networks`, nested as in a topology, a key of its own."""
    if not isinstance(part, dict):
        return part
    flat = {}
    for key, value in part.items():
        inner = {key: value}
        if key == "properties" and isinstance(value, dict):
            for name in value:
                _require(str(name), list(PROPERTIES), "property", (*place, key, name))
            inner = value
        elif re.fullmatch(r"networks(\.[^.]+)?", str(key)) and isinstance(value, dict):
            inner = _flatten({f"{key}.{name}": each for name, each in value.items()}, place)
        for name in inner:
            if name in flat:
                raise _Invalid((*place, name), "it is set twice: remove one of the two")
            flat[name] = inner[name]
    return flat


def _is_text(place: KeyPath) -> bool:
    keys = [key for key in place if isinstance(key, str)]
    return bool(keys) and keys[-1] in (*_TEXT_KEYS, *_CHOICES, "delta", "link", *_NETWORK_KEYS)


class _Invalid(Exception):
    """An error in an experiment file. The arguments are a place in the file and a message."""


@contextlib.contextmanager
def _at(place: KeyPath) -> Iterator[None]:
    try:
        yield
    except (ValueError, Refused, TopologyError) as error:
        raise _Invalid(place, str(error)) from None


def _require(word: str, known: Sequence[str], what: str, place: KeyPath) -> None:
    if word not in known:
        raise _Invalid(place, f"unknown {what} {word!r}: {did_you_mean(word, known)}")


def _require_setting(key: str, what: str, place: KeyPath, placeholders: Sequence[str] = ()) -> None:
    if key in _MIGRATION_SETTINGS or is_cluster_setting(key) or key in placeholders:
        return
    if key.partition(".")[0] == "networks":
        example = "networks: {csv: {rate: 1Gbit/s}}"
        raise _Invalid(place, f"expected a network's rate, delay or loss, as in {example}")
    if key == "properties":
        raise _Invalid(place, "expected a mapping, as in properties: {SameSubnetDelay: 500}")
    known = [*SETTINGS, *placeholders]
    is_like_property = difflib.get_close_matches(key, PROPERTIES, cutoff=0.75)
    _require(key, [*known, *PROPERTIES] if is_like_property else known, what, place)


def _message(error: Any) -> str:
    if error["type"] in ("dict_type", "model_type"):
        return "expected a mapping of keys to values: see docs/reference/experiments.md"
    if error["type"] == "string_type" and isinstance(error["input"], (bool, int, float)):
        return "YAML does not read this value as a string: quote it"
    return str(error["msg"]).removeprefix("Value error, ").replace("Input should", "it must")


def _parse(data: Any) -> _File:
    if not isinstance(data, dict):
        raise _Invalid((), "expected a mapping with keys such as fixed, factors and repeats")
    for key in data:
        _require(key, list(_File.model_fields), "key", (key,))
    data = data | {key: _flatten(data.get(key), (key,)) for key in ("fixed", "factors", "baseline")}
    if isinstance(entries := data.get("cases"), list):
        data["cases"] = [_flatten(entry, ("cases", n)) for n, entry in enumerate(entries)]
    try:
        file = _File.model_validate({k: v for k, v in data.items() if v is not None})
    except ValidationError as error:
        raise _Invalid(error.errors()[0]["loc"], _message(error.errors()[0])) from None
    if len(file.factors) > FACTORS_MAX:
        message = f"{len(file.factors)} factors: the limit is {FACTORS_MAX}; use fewer"
        raise _Invalid(("factors",), message)
    count = math.prod(map(len, file.factors.values())) * max(1, len(file.cases))
    if count > CASES_MAX:
        raise _Invalid(("factors",), f"{count} cases: the limit is {CASES_MAX}; use fewer values")
    _check_network_count(file.fixed, ("fixed",))
    for number, entry in enumerate(file.cases):
        _check_network_count(entry, ("cases", number))
    return file


def _check_network_count(settings: Mapping[str, Any], place: KeyPath) -> None:
    """Refuse more networks than a lab can have, before every case gets a copy of them."""
    links = filter(None, map(cluster_settings.LINK_SETTING.fullmatch, settings))
    names = {link[1] for link in links} - {cluster_settings.ALL_NETWORKS}
    if len(names) > NETWORKS_MAX:
        message = f"{len(names)} networks: the limit is {NETWORKS_MAX}; name only those of the lab"
        raise _Invalid(place, message)


def _expand(
    file: _File, spellings: Mapping[str, Any], path: Path, *, for_running_lab: bool
) -> Experiment:
    with _at(("topology",)):
        topology = None
        if "\n" in file.topology:
            topology = parse_topology(file.topology, is_typed=True)
        elif file.topology:
            topology = find_topology(file.topology, path.parent)
        if topology and len(topology.members) < 2:
            raise ValueError("a migration needs a cluster of at least two nodes")
    own = [str((path.parent / name).resolve()) for name in file.policies]
    policies = tuple(dict.fromkeys([*(topology.policies if topology else ()), *own]))
    with _at(("policies",)):
        registry = load_policies([Path(name) for name in policies])
    cases: dict[str, Case] = {}
    check_trace = functools.lru_cache(maxsize=16)(load_trace_for)
    has_cluster_settings = _has_cluster_settings(file)
    givens = []
    spelled: dict[str, Case] = {}
    for given in _combinations(file):
        case = _case(given, file, path.parent)
        if has_cluster_settings:
            case = _with_cluster_settings(case, given)
            givens.append(given)
        _check_guest(case, given, topology, check_trace)
        if case.qemu:
            _refuse_first(qemu_settings.find_unsupported(case), given)
        with _at(given["policy"][1]):
            registry.find(case.policy)
        if cases.setdefault(case.name, case) is not case:
            message = f"two cases are named {case.name!r}: remove or rename one"
            raise _Invalid(("cases" if file.cases else "factors",), message)
        spelled[case.name] = _as_spelled(case, given, spellings)
    if has_cluster_settings:
        with _at(("topology",)):
            lab = topology or cluster_design.default_topology(list(cases.values()))
        for case, given in zip(cases.values(), givens, strict=True):
            _refuse_first(cluster_design.find_invalid_properties(case, lab), given)
            if not for_running_lab:
                _refuse_first(cluster_design.find_missing(case, lab), given)
    for number, plot in enumerate(file.plots):
        _require(plot.x, [*file.factors, "case"], "factor", ("plots", number, "x"))
        _require(plot.y, list(RESULTS), "result", ("plots", number, "y"))
    with _at(("timeout",)):
        if not 1 <= (timeout_s := parse_seconds(file.timeout)) <= 86400:
            raise ValueError(f"{file.timeout} is out of range: choose 1s to 86400s")
    x = "case" if file.cases else next(reversed(file.factors), "case")
    results = cluster_design.default_results(list(cases.values()))
    plots = file.plots or [Plot(x=x, y=y) for y in results]
    costs = [plot.y for plot in plots if RESULTS[plot.y].is_cost]
    named = (name for name, case in spelled.items() if case.name == file.baseline)
    baseline = _baseline(next(named, file.baseline), cases)
    experiment = Experiment(
        name=file.name or path.stem,
        about=file.about,
        cases=list(cases.values()),
        baseline=baseline,
        repeats=file.repeats,
        timeout_s=timeout_s,
        plots=plots,
        topology=topology,
        policies=policies,
        matched_baselines=_match_baselines(file, list(cases.values()), cases[baseline]),
        warmup=file.warmup,
        has_default_plots=not file.plots,
        is_builtin=path.is_relative_to(BUILTIN),
        main_result=(costs or results)[0],
        warnings=list(dict.fromkeys(_warnings(file, list(cases.values())))),
    )
    return _with_cases(experiment, spelled)


def _as_spelled(
    case: Case, given: Mapping[str, tuple[Any, KeyPath]], spellings: Mapping[str, Any]
) -> Case:
    """Return the case with its factors as the file has them, such as `off` or `0.10`.

    Numbers stay numbers outside the name, and `true` and `false` stay flags.
    """
    words = dict(case.levels)
    levels = dict(case.levels)
    for key, value in case.levels.items():
        *_, index = given[key][1]
        typed = spellings[key][index] if isinstance(spellings[key], list) else spellings[key]
        if not isinstance(value, str) and typed.lower() not in ("true", "false"):
            words[key] = typed
            levels[key] = typed if isinstance(value, bool) else value
    return replace(case, name=_case_name(given, words), levels=levels)


def _with_cases(experiment: Experiment, by_former_name: Mapping[str, Case]) -> Experiment:
    names = {former: case.name for former, case in by_former_name.items()}
    if list(names) == list(names.values()) or len(set(names.values())) < len(names):
        return experiment
    matched = experiment.matched_baselines.items()
    return replace(
        experiment,
        cases=list(by_former_name.values()),
        baseline=names[experiment.baseline],
        matched_baselines={names[case]: names[baseline] for case, baseline in matched},
        as_parsed=experiment,
    )


def _warnings(file: _File, cases: Sequence[Case]) -> Iterator[str]:
    if cases[0].cluster is None:
        for key in filter(is_cluster_setting, file.factors):
            yield f"the factor {key} is only a placeholder. To make it a setting, add an action."


def _with_cluster_settings(case: Case, given: Mapping[str, tuple[Any, KeyPath]]) -> Case:
    settings = ClusterSettings()
    for key, (value, place) in given.items():
        if is_cluster_setting(key):
            with _at(place):
                settings = settings.with_setting(key, _fill_placeholders(value, case.levels, place))
    stated = [key for key, (_, place) in given.items() if place != (key,)]
    workload = case.workload
    if "workload" not in stated:
        workload = "service" if "clients" in stated else cluster_design.default_workload(settings)
    case = replace(case, workload=workload, cluster=settings)
    _refuse_first(cluster_design.find_unusable(case, stated), given)
    return case


def _refuse_first(
    problems: Iterator[cluster_design.Problem], given: Mapping[str, tuple[Any, KeyPath]]
) -> None:
    for key, message in problems:
        raise _Invalid(given[key][1] if key in given else (key,), message)


def _baseline(wanted: str | dict[str, Any], cases: Mapping[str, Case]) -> str:
    for name, case in cases.items():
        if name == wanted or (isinstance(wanted, dict) and _has(case, wanted)):
            return name
    raise _Invalid(("baseline",), f"no case matches {wanted}: {did_you_mean(str(wanted), cases)}")


def _match_baselines(file: _File, cases: Sequence[Case], baseline: Case) -> dict[str, str]:
    """Pair each case with the case that differs from it only in what the baseline names."""
    if isinstance(file.baseline, dict) and file.baseline:
        compared = set(file.baseline)
    elif len(file.cases) > 1:
        compared = {"case"}
    else:
        compared = {"policy" if "policy" in file.factors else next(iter(file.factors), "case")}
    cases_per_entry = len(cases) // max(1, len(file.cases))
    levels = {
        case.name: {"case": number // cases_per_entry, **case.levels}
        for number, case in enumerate(cases)
    }
    name_by_levels = {repr(values): name for name, values in levels.items()}
    of_baseline = {factor: levels[baseline.name][factor] for factor in compared}
    return {name: name_by_levels[repr(values | of_baseline)] for name, values in levels.items()}


def _has(case: Case, wanted: Mapping[str, Any]) -> bool:
    return all(case.levels.get(key) == _scalar(key, value, ()) for key, value in wanted.items())


def _scalar(key: str, value: Any, place: KeyPath) -> Any:
    if not isinstance(value, str | int | float):
        raise _Invalid(place, "expected one value; quote text that contains a comma or a {factor}")
    text = str(value).lower()
    _check_length(len(text), place)
    if key in _COUNTS_AND_FLAGS and re.fullmatch("[1-9][0-9]?|true|false", text):
        return json.loads(text)
    return text if key in _CHOICES and "{" not in text else value


def _placeholders(file: _File) -> list[str]:
    return list(dict.fromkeys(_PLACEHOLDER.findall(str([file.fixed, file.cases, file.factors]))))


def _has_cluster_settings(file: _File) -> bool:
    """Files from before these settings may use their names for placeholders, which they remain."""
    factors = file.factors.keys() - _placeholders(file)
    return any(map(is_cluster_setting, itertools.chain(file.fixed, *file.cases, factors)))


def _combinations(file: _File) -> Iterator[dict[str, tuple[Any, KeyPath]]]:
    """Yield each case's settings and factors, with the place that sets each."""
    used = _placeholders(file)
    for key in file.factors:
        _require_setting(key, "factor", ("factors", key), used)
        if {key, f"{key}_s", f"{key}_bytes"} & {*_RESERVED_COLUMNS, "round", "seconds"}:
            raise _Invalid(("factors", key), "a column of the results has this name: rename it")
    for (number, entry), *levels in itertools.product(
        enumerate(file.cases or [{}]), *map(enumerate, file.factors.values())
    ):
        given: dict[str, tuple[Any, KeyPath]] = {}
        for place, part in (((), DEFAULTS), (("fixed",), file.fixed), (("cases", number), entry)):
            for key, value in part.items():
                _require_setting(key, "setting", (*place, key))
                if place and key in file.factors:
                    raise _Invalid((*place, key), "it is also a factor: remove one of the two")
                if value is not None:
                    given[key] = value, (*place, key)
        for key, (index, value) in zip(file.factors, levels, strict=True):
            given[key] = value, ("factors", key, index)
        yield {key: (_scalar(key, *pair), pair[1]) for key, pair in given.items()}


def _check_length(chars: int, place: KeyPath) -> None:
    if chars > TEXT_CHARS_MAX:
        message = f"a value or a case's name has {chars} characters with its factors"
        raise _Invalid(place, f"{message}: shorten it to {TEXT_CHARS_MAX}")


def _fill_placeholders(value: Any, levels: Mapping[str, Any], place: KeyPath) -> Any:
    """Replace each factor in `value` once. A lone placeholder gets the type of its factor."""
    filled = value
    for factor in dict.fromkeys(_PLACEHOLDER.findall(str(value))):
        _require(factor, list(levels), "factor", place)
        placeholder, level = f"{{{factor}}}", str(levels[factor])
        if value == placeholder:
            return levels[factor]
        growth = filled.count(placeholder) * (len(level) - len(placeholder))
        _check_length(len(filled) + growth, place)
        filled = filled.replace(placeholder, level)
    return filled


def _case_name(given: Mapping[str, tuple[Any, KeyPath]], levels: Mapping[str, Any]) -> str:
    pattern, place = given.get("name", ("", ()))
    named = _PLACEHOLDER.findall(str(pattern))
    words = [f"{key}={value}" for key, value in levels.items() if key not in (*named, "name")]
    start = str(_fill_placeholders(pattern, levels, place))
    name = ", ".join(filter(None, (start, *words))) or "default"
    _check_length(len(name), ("factors",))
    return name


def _case(given: Mapping[str, tuple[Any, KeyPath]], file: _File, folder: Path) -> Case:
    levels = {key: given[key][0] for key in file.factors}
    values = {
        key: _fill_placeholders(value, levels, place)
        for key, (value, place) in given.items()
        if key in _MIGRATION_SETTINGS
    }
    with _at(given["workload"][1]):
        workload = resolve_trace(str(values["workload"]), folder)
    values |= {key: 0 for key in ("delta", "link") if values.get(key) in ("off", "0", False)}
    options = {key: value for key, value in values.items() if key in OPTIONS}
    try:
        request = MigrateBody.model_validate_json(json.dumps(require_units(options)))
        body = require_units({"memory": values["memory"]})
        body |= {"workload": workload, "fill": values["fill"]}
        vm = CreateBody.model_validate_json(json.dumps({"name": VM, **body}))
    except ValidationError as error:
        first = error.errors()[0]
        key = str(first["loc"][0]) if first["loc"] else "workload"
        prefix = f"invalid {key} {values[key]!r}: "
        raise _Invalid(given[key][1], prefix + _message(first).removeprefix(prefix)) from None
    for key in (key for key in options if key in OPTION_FIELDS):
        with _at(given[key][1]):
            MigrationOptions(**{OPTION_FIELDS[key]: getattr(request, key)}).validate()
    with _at(given["link"][1] if "link" in given else ()):
        link = parse_link_rate(values["link"]) if values.get("link") else 0
    named = _PLACEHOLDER.findall(str(given.get("name", "")))
    name = _case_name(given, levels)
    policy, verify = options.pop("policy"), options.pop("verify", "off")
    entry = "" if named or "name" in levels else str(values.get("name", ""))
    qemu = ""
    if values.get("qemu", "off") not in ("off", "false"):  # YAML reads `off` as false
        qemu = values["qemu"]
        _require(qemu, ("off", *qemu_settings.GUESTS), "QEMU guest", given["qemu"][1])
    return Case(
        name=name,
        memory_bytes=vm.memory,
        workload=workload,
        fill=values["fill"],
        policy=policy,
        options=options,
        verify=verify,
        link_bytes_per_s=link,
        qemu=qemu,
        levels=levels,
        entry=entry,
        conditions=_conditions(values, given),
    )


def _conditions(values: Mapping[str, Any], given: Mapping[str, tuple[Any, KeyPath]]) -> Conditions:
    # Files from before these settings may use their names for placeholders, which they remain.
    older = [value for key, (value, _) in given.items() if key not in (*PARSERS, "name")]
    placeholders = _PLACEHOLDER.findall(str(older))
    parsed = {}
    for key, parse in PARSERS.items():
        if key in values and key not in placeholders:
            with _at(given[key][1]):
                parsed[key] = parse(str(values[key]))
    return Conditions(**parsed)


def _check_guest(
    case: Case,
    given: Mapping[str, tuple[Any, KeyPath]],
    topology: Topology | None,
    check_trace: Callable[[VmSpec], object],
) -> None:
    """Refuse a VM that the cluster would not create or that could not move."""
    size, workload = case.memory_bytes, parse_workload(case.workload)
    with _at(given["memory"][1]):
        check_memory_size(size)
        for node in topology.members[:2] if topology else ():
            if topology and size > (most := topology.nodes[node].memory):
                raise ValueError(f"{node} has only {exact_size(most)}: use a smaller VM")
    if case.conditions.memory_in_use:
        with _at(given["memory_in_use"][1]):
            if case.used_bytes > size:
                raise ValueError(f"it exceeds the VM's {exact_size(size)}: raise memory")
            if workload.set_bytes > case.used_bytes:
                raise ValueError("the workload's set exceeds it: use a smaller set")
    with _at(given["workload"][1]):
        if workload.set_bytes > size:
            raise ValueError(f"the set exceeds the VM's {exact_size(size)}: use a smaller set")
        if problem := check_combined_memory(workload, case.used_bytes):
            raise ValueError(problem)
        if problem := find_unused_option(workload, case.settings.disk_sizes):
            raise ValueError(problem)
        if uses_disk(workload) and not case.settings.disk:
            name = workload.parts[-1].name
            raise ValueError(f"{name} needs a disk: add one, such as disk: 64MiB")
        if problem := check_workload_disks(workload, tuple(case.settings.disk_sizes)):
            raise ValueError(problem)
        if case.serves_clients and case.cluster is None:
            raise ValueError("service only answers on the network: add clients, such as clients: 1")
        if workload.trace:
            check_trace(VmSpec(size, workload, Fill(case.fill), 0))
