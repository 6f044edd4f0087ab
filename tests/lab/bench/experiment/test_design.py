from pathlib import Path

import pytest

from lab.bench.experiment.design import BUILTIN, load_experiment
from lab.bench.experiment.report import conditions, summary
from lab.common.errors import TopologyError
from tests.support.lab.experiment_design import load


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_factors_are_combined_and_fill_placeholders(tmp_path, encoding):
    text = 'fixed: {rate: "{n}MB/s"}\nfactors: {n: [1, 2], compress: [off, zstd]}\nbaseline: {n: 2}'

    experiment = load(tmp_path, text, encoding)

    assert [case.rate_bytes_per_s for case in experiment.cases] == [1e6, 1e6, 2e6, 2e6]
    assert experiment.baseline == "n=2, compress=off"


@pytest.mark.parametrize(
    ("line", "named"),
    [
        ("factors: {polcy: [clark]}", "did you mean 'policy'"),
        ("factors: {policy: [lab.none]}", "lab.none"),
        ("factors: {rate: [fast]}", "fast"),
        ("factors: {streams: [1, 1]}", "two cases"),
        ("factors: {streams: [1, 99]}", "1 to 16"),
        ("factors: {rate: [1,5MB/s]}", "the rate 1 has no unit"),
        ("factors: {memory: [16B]}", "4096"),
        ("factors: {workload: ['uniform:set=1GiB']}", "256MiB"),
        ("factors: {workload: [ledger]}", "disk"),
        ("factors: {workload: [service]}", "network"),
        ("fixed: {qemu: bsd}", "minimal"),
        ("fixed: {memory: 1TiB}\ntopology: two-nodes", "has only"),
        ("baseline: other", "other"),
        ("repeats: 1001", "1000"),
    ],
)
def test_invalid_file_is_refused_with_its_line(tmp_path, line, named):
    with pytest.raises(TopologyError, match=f"line 2: .*{named}"):
        load(tmp_path, f"about: x\n{line}\n")


def test_empty_key_has_its_default_and_a_number_may_be_quoted(tmp_path):
    experiment = load(tmp_path, 'about:\nrepeats: "2"\n')

    assert (experiment.about, experiment.repeats) == ("", 2)


def test_names_stay_as_typed(tmp_path):
    names = ["010", "1.10", "no", "on", "1:30", "2024-01-01"]
    cases = "".join(f"- name: {name}\n" for name in names)

    experiment = load(tmp_path, f"name: 2.50\nbaseline: 1.10\ncases:\n{cases}")

    assert (experiment.name, experiment.baseline) == ("2.50", "1.10")
    assert [case.name for case in experiment.cases] == names


def test_values_are_read_as_people_type_them(tmp_path):
    text = 'fixed: {compress: ZSTD, delta: off, link: off, streams: "2", rate: }\n'

    (case,) = load(tmp_path, text + "factors: {policy: clark}").cases

    assert case.options == {"compress": "zstd", "delta": 0, "streams": 2}
    assert (case.policy, case.link_bytes_per_s) == ("clark", 0)


@pytest.mark.parametrize(("name", "count"), [("clark-2005", 12), ("hines-2009", 24)])
def test_published_experiments_load_by_name(name, count):
    assert len(load_experiment(Path(name)).cases) == count


@pytest.mark.parametrize("baseline", ["baseline: {policy: 2008r2}", ""])
def test_case_is_compared_with_the_baseline_that_has_its_other_factors(tmp_path, baseline):
    factors = "factors: {memory: [64MiB, 256MiB], policy: [2008r2, downtime]}"
    experiment = load(tmp_path, f"fixed: {{link: 50MB/s}}\n{factors}\n{baseline}")
    runs = [
        {"case": case.name, "repeat": 1, "copy_s": total_s}
        for case, total_s in zip(experiment.cases, (1.0, 0.9, 4.0, 2.0), strict=True)
    ]

    table = summary(experiment, runs)

    assert [name for name in table.columns if "baseline" in name] == ["copy vs. baseline"]
    assert [row[2] for row in table.rows] == ["baseline", "0.90", "baseline", "0.50"]
    _, workload, link, memory, matched = conditions(experiment).rows[-1]
    assert (workload, memory, matched) == ("idle", "256MiB", "memory=256MiB, policy=2008r2")
    assert link.startswith("50")


def test_entries_of_cases_are_compared_at_equal_factors(tmp_path):
    text = "cases: [{name: plain}, {name: packed, compress: zstd}]\nfactors: {streams: [1, 2]}"
    experiment = load(tmp_path, text)

    plain = [case.name for case in experiment.cases[:2]]
    assert list(experiment.matched_baselines.values()) == plain * 2


@pytest.mark.parametrize(
    "file",
    sorted([*BUILTIN.glob("*.yaml"), *BUILTIN.glob("goals/*.yaml")]),
    ids=lambda file: str(file.relative_to(BUILTIN)),
)
def test_built_in_that_names_a_gigabit_has_a_link_and_no_rate_limit(file):
    experiment = load_experiment(file)
    if "Gbit/s" in experiment.about:
        assert any(case.link_bytes_per_s == 125_000_000 for case in experiment.cases)
        assert not any(case.request.rate for case in experiment.cases)
