import re
from pathlib import Path

import console
from lab.report.page import Page, Section, Summary, Table, Tone, render_page
from tests.support.parsed_html import MARKUP, ParsedHtml


def page_of(*sections, text="text"):
    page = Page(
        kind=text,
        title=text,
        subtitle=text,
        summary=Summary(Tone.GOOD, text, [text]),
        sections=sections,
        details={text: text},
    )
    return render_page(page)


def test_markup_is_escaped_in_every_field():
    def page_with(text):
        rows = [[text, f"held {text}", text], [text, text]]
        table = Table(f"a {text}", [text, "verdict", text], rows, text)
        section = Section(text, text, [table], [("<svg></svg>", text)], [text])
        return ParsedHtml(page_of(section, text=text))

    plain, marked_up = page_with("harmless"), page_with(MARKUP)

    assert marked_up.structure == plain.structure
    assert marked_up.count(MARKUP) == plain.count("harmless") > 18


def test_only_a_column_of_verdicts_gets_their_colours():
    rows = [("pass 1", "held", "fail over"), ("gap", "missed by 3 ms", "")]

    text = page_of(Section("goals", "", [Table("", ["what", "verdict", "notes"], rows)]))

    assert re.findall(r'class="status (\w+)">([^<]*)', text) == [
        ("good", "held"),
        ("bad", "missed by 3 ms"),
    ]


def test_figures_are_aligned_and_their_ranges_are_set_below_them():
    rows = [("1", "baseline", "2.0 (1.9 to 2.4)", "no memory left"), ("2", "0.5", "", "3")]
    table = Table("", ["case", "ratio", "total", "reason"], rows)

    assert table.numeric_columns == {1, 2}
    assert "2.0 <small>1.9 to 2.4</small>" in page_of(Section("", "", [table]))


def test_colours_are_those_of_the_console():
    colour = re.compile(r"--hv-[a-z-]+: #\w+;")
    theme = (Path(console.__file__).parent / "frame/theme.css").read_text()

    used = set(colour.findall(page_of()))

    assert len(used) > 10
    assert used <= set(colour.findall(theme))
