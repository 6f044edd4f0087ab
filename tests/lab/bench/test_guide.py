import json

import pytest

from lab.bench.experiment.saved import read_saved
from lab.bench.guide import as_result, load_studies
from lab.bench.guide_claims import CLAIMS, judge, judge_theory
from tests.support.lab.experiment_runs import around, runs_of

(ENCRYPTION,) = (claim for claim in CLAIMS if claim.name == "encryption")


def test_each_claim_gets_a_verdict_a_plot_and_runs_to_compare(tmp_path):
    studies = load_studies(None)
    for study in studies:
        for case in study.experiment.cases:
            time_s = 2 if case.name in dict(study.claim.pairs) else 1
            theory_s = None if study.claim.needs_unlimited_link else time_s
            study.entries += runs_of(
                case.name, around(time_s), theory_s=theory_s, competing_share=1
            )

    result = as_result(studies)

    assert set(result.goals.values()) == {True}
    for claim, section in zip(CLAIMS, result.sections, strict=False):
        ((_, caption),) = section.pictures
        assert "2.00" in section.about
        assert ("theory" in caption) != claim.needs_unlimited_link
    (tmp_path / "g.json").write_text(json.dumps({"machine": "", "guide": result.data}))
    assert len(read_saved(tmp_path / "g.json").runs["guide/encryption: encrypted"]) == 3


def test_link_with_a_rate_gives_no_verdict_on_encryption():
    runs = runs_of("encrypted", around(2), theory_s=1) + runs_of("unencrypted", around(1))

    assert judge(ENCRYPTION, runs).holds is None


def test_nothing_holds_before_it_is_measured():
    assert set(as_result(load_studies(None)).goals.values()) == {None}


@pytest.mark.parametrize(
    ("times_s", "fields", "holds"),
    [
        (around(0.5), {}, False),
        ([2, 2], {}, None),
        ([0.6, 2, 4], {}, None),
        (around(2), {"machine_busy": True}, None),
        (around(2), {"machine_busy": True, "bottleneck": "link"}, True),
    ],
)
def test_claim_needs_a_clear_difference(times_s, fields, holds):
    runs = runs_of("unencrypted", around(1)) + runs_of("encrypted", times_s, **fields)

    assert judge(ENCRYPTION, runs).holds is holds


@pytest.mark.parametrize(("limit", "holds"), [("unknown", False), ("processor", None)])
def test_slow_copy_counts_against_theory_unless_the_processor_was_the_limit(limit, holds):
    assert judge_theory(runs_of("a", around(1.2), theory_s=1, bottleneck=limit)).holds is holds
