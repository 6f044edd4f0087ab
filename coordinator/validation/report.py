"""The validation report as a self-contained, printable HTML page."""

from datetime import UTC, datetime
from typing import Any

import jinja2

from coordinator.validation.findings import Category

CATEGORY_DESCRIPTIONS = {
    Category.INVENTORY: "Hardware and software of the nodes",
    Category.NETWORK: "Connectivity between the nodes",
    Category.STORAGE: "Suitability of the disks for shared use",
    Category.SYSTEM: "Consistency of the nodes' configuration",
    Category.CLUSTER: "Configuration of the existing cluster",
}
ROWS_SHOWN = 12
"""Longer tables are collapsed."""

PAGE = """<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>{{ row.report }}</title>
<style>
:root { color-scheme: light dark; font: 15px/1.5 system-ui, sans-serif }
body { max-width: 70rem; margin: 2rem auto; padding: 0 1rem }
h2 { margin-top: 2.5rem; border-bottom: 1px solid #8886 }
table { border-collapse: collapse; margin: .5rem 0 1rem }
th, td { text-align: left; vertical-align: top; padding: .2rem .8rem .2rem 0;
  border-bottom: 1px solid #8883; overflow-wrap: anywhere }
caption { text-align: left; font-weight: 600 }
ul { padding-left: 0; list-style: none }
time { opacity: .7 }
.mark::before { display: inline-block; width: 1.4em; font-weight: 700 }
.Success::before { content: "✓"; color: #2a8a3e }
.Warning::before { content: "!"; color: #b87503 }
.Failed::before { content: "✗"; color: #d1242f }
.Canceled::before { content: "–"; color: #d1242f }
.NotApplicable::before, .NotSelected::before { content: "·" }
@media print { details > * { display: block } }
</style>
</head>
<body>
{%- macro mark(result) %}<span class="mark {{ result | replace(' ', '') }}">{{ result }}</span>
{%- endmacro %}
<h1>Failover Cluster Validation Report</h1>
<p>{{ row.report }}</p>
<table>
<tr><th>Nodes</th><td>{{ row.nodes | join(", ") }}</td></tr>
<tr><th>Started</th><td>{{ row.begun_at | moment }}</td></tr>
<tr><th>Completed</th><td>{{ row.ended_at | moment }}</td></tr>
<tr><th>Result</th><td><strong>{{ row.result }}</strong><br>{{ row.message }}</td></tr>
{%- for line in row.get("not_checked", ()) %}
<tr><th>Not checked</th><td>{{ line }}</td></tr>
{%- endfor %}
</table>
<h2>Results by Category</h2>
<table>
<tr><th>Name</th><th>Result Summary</th><th>Description</th></tr>
{%- for one in row.categories %}
<tr><td><a href="#{{ one.category | slug }}">{{ one.category }}</a></td>
<td>{{ mark(one.result) }}</td><td>{{ about[one.category] }}</td></tr>
{%- endfor %}
</table>
{%- for one in row.categories %}
{%- set tests = row.tests | selectattr("category", "equalto", one.category) | list %}
<h2 id="{{ one.category | slug }}">{{ one.category }}</h2>
<table>
<tr><th>Name</th><th>Result</th><th>Description</th></tr>
{%- for test in tests %}
<tr><td><a href="#{{ test.name | slug }}">{{ test.name }}</a></td>
<td>{{ mark(test.result) }}</td><td>{{ test.description }}</td></tr>
{%- endfor %}
</table>
{%- for test in tests if test.begun_at %}
<h3 id="{{ test.name | slug }}">{{ test.name }}</h3>
<p>{{ test.description }}
<time>Started {{ test.begun_at | moment }}, completed {{ test.ended_at | moment }}.</time></p>
<ul>
{%- for line in test.lines %}
<li class="mark {{ line.result | replace(' ', '') }}">{{ line.text }}</li>
{%- endfor %}
</ul>
{%- for table in test.tables %}
{%- if table.rows | length > rows_shown %}
<details><summary>{{ table.title }}: {{ table.rows | length }} rows</summary>
{%- endif %}
<table><caption>{{ table.title }}</caption>
<tr>{% for name in table.columns %}<th>{{ name }}</th>{% endfor %}</tr>
{%- for cells in table.rows %}
<tr>{% for cell in cells %}<td>{{ cell }}</td>{% endfor %}</tr>
{%- endfor %}
</table>
{%- if table.rows | length > rows_shown %}
</details>
{%- endif %}
{%- endfor %}
{%- endfor %}
{%- endfor %}
</body>
</html>
"""


def _format_time(at: float | None) -> str:
    return "" if at is None else f"{datetime.fromtimestamp(at, UTC):%Y-%m-%d %H:%M:%S} UTC"


def _slug(name: str) -> str:
    return "-".join("".join(c if c.isalnum() else " " for c in name.lower()).split())


def render_report(row: dict[str, Any]) -> str:
    """Render the API data of a finished validation. All text is HTML-escaped."""
    environment = jinja2.Environment(autoescape=True, undefined=jinja2.StrictUndefined)
    environment.filters.update(moment=_format_time, slug=_slug)
    about = {category.value: description for category, description in CATEGORY_DESCRIPTIONS.items()}
    return environment.from_string(PAGE).render(row=row, about=about, rows_shown=ROWS_SHOWN)
