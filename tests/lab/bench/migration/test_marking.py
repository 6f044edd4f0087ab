import re

import pytest

from lab.bench.experiment.testbed import Measurement
from lab.bench.migration.comparison_runner import CaseResult, ComparisonResult
from lab.bench.migration.comparisons import comparison
from lab.bench.migration.marking import (
    dirty_share,
    plateaus,
    plot,
    report_section,
    sent_share,
    table,
)
from protocol.names import PAGE_BYTES

MARKING_COMPARISON = comparison("marking")
SET_PAGES = (32 << 20) // PAGE_BYTES


def a_run(share: float) -> Measurement:
    pages = round(SET_PAGES * share)
    rows = [
        {
            "round": number,
            "pages": pages if number else 2 * SET_PAGES,
            "seconds": 1.0,
            "wire_bytes": pages * PAGE_BYTES,
            "dirty_pages_at_end": pages,
        }
        for number in range(10)
    ]
    last = {**rows[-1], "dirty_pages_at_end": 0, "pages": 1}
    return Measurement(1.0, 0.1, 1.0, 1, 64 << 20, prepare_s=0.1, rounds=[*rows, last])


def compared(off: float = 0.0) -> ComparisonResult:
    case_results = []
    for case in MARKING_COMPARISON.cases:
        share = dirty_share(case.options["marking"], 60e6 / case.rate_bytes_per_s) + off
        case_results.append(CaseResult(case, [a_run(share), a_run(share), a_run(share)]))
    return ComparisonResult(MARKING_COMPARISON, 64 << 20, case_results)


@pytest.mark.parametrize(
    ("times", "at_start", "when_sent"),
    [(1.2, 0.314, 0.167), (1.5, 0.583, 0.333), (2.0, 0.797, 0.5), (3.0, 0.940, 0.667)],
)
def test_theoretical_dirty_shares_match_known_values(
    times: float, at_start: float, when_sent: float
) -> None:
    assert dirty_share("round", times) == pytest.approx(at_start, abs=0.001)
    assert dirty_share("sent", times) == pytest.approx(when_sent, abs=0.001)
    assert when_sent <= dirty_share("peek", times) <= at_start
    assert sent_share("peek", times) < when_sent


def test_dirty_rate_up_to_the_link_rate_has_no_plateau() -> None:
    assert dirty_share("round", 0.9) == dirty_share("sent", 1.0) == 0.0


def test_a_plateau_is_read_from_settled_rounds_without_the_last() -> None:
    for plateau in plateaus(compared()):
        assert plateau.dirty.median == pytest.approx(
            dirty_share(plateau.marking, plateau.times_the_wire), abs=1e-3
        )
        assert plateau.sent.count == 3


def test_table_shows_measured_and_theoretical_values() -> None:
    rows = table(plateaus(compared(off=0.01))).rows

    assert list(rows[2]) == ["round", "2.00", "0.81 (0.81 to 0.81)", "0.80", *rows[2][4:]]
    assert len(rows) == len(MARKING_COMPARISON.cases)


def test_the_report_shows_each_marking_as_points_on_a_curve() -> None:
    drawn = plot(plateaus(compared()))

    assert all(re.search(rf">{name}<", drawn) for name in ("round", "sent", "peek"))
    assert report_section(compared()).pictures[0][0] == drawn


def test_unmeasured_cases_are_not_plotted() -> None:
    missing = ComparisonResult(
        MARKING_COMPARISON,
        1 << 26,
        [CaseResult(case, missing="No.") for case in MARKING_COMPARISON.cases],
    )

    assert plateaus(missing) == []
    assert not report_section(missing).pictures
