"""The time line of events."""

from console.live.timeline import FAULT, SLOTS, Entry, render
from tests.console.pictures.api_data import text_of
from tests.support.parsed_html import MARKUP, ParsedHtml

NOW = 1_000_000.0


def test_an_event_shows_how_long_after_a_fault_it_came():
    entries = [
        Entry(NOW - 4.8, "critical", "b", "b was removed", 1135),
        Entry(NOW - 10, FAULT, "b", "Injected into b: Kill."),
        Entry(NOW - 400, "info", None, "long ago", 1061),
    ]
    shown = text_of(render(entries, ["a", "b"], NOW, 300))

    assert all(fragment in shown for fragment in ("+5.2 s", "Critical", "1135", "Injected into b"))
    assert "long ago" not in shown


def test_a_flood_of_events_is_bounded_and_its_worst_stays_visible():
    entries = [Entry(NOW - 1, "info", "a", "online", 1201)] * 1000
    entries.insert(0, Entry(NOW - 1, "error", "a", "failed", 1069))

    parsed = ParsedHtml(render(entries, ["a"], NOW, 300, known_from=NOW - 1))

    assert [tag for tag, _ in parsed.structure].count("li") == SLOTS
    assert parsed.count("failed (and 1,000 others)") == parsed.count("Events before") == 1


def test_markup_is_escaped():
    plain, marked = (
        ParsedHtml(render([Entry(NOW, "info", name, name, 1)], [name], NOW, 60))
        for name in ("a", MARKUP)
    )
    assert (marked.structure, marked.count(MARKUP)) == (plain.structure, 3)


def test_entries_keep_their_order_and_distance_when_the_clock_is_set_back():
    old = Entry(9000.0, "info", None, "long ago")
    fault = Entry(10_000.0, FAULT, None, "the kill", boottime_s=500.0).with_clock_step(9500.0)
    event = Entry(6402.5, "critical", None, "the removal", clock_step_s=-3600.0)

    page = str(render([old, event, fault], [], now=6410.0, span_s=60.0))

    assert page.rindex("the removal") < page.rindex("the kill")
    assert "+2.5 s" in page
    assert "long ago" not in page
