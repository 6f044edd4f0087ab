"""The dependency report: one page with a picture of what needs what to be online before it."""

from collections.abc import Mapping, Sequence
from typing import Any

from cli.powershell.binding import Parameter
from cli.powershell.cmdlets import Call, Cmdlet
from cli.powershell.diagnosing import write
from cli.powershell.kinds import GROUP, RESOURCE, row_of
from cli.powershell.looking import CLUSTER
from cli.powershell.values import Failure, Record, text
from cli.session import Data

PAGE = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>Dependency Report</title>
<style>
:root { color-scheme: light dark; font: 15px/1.4 system-ui, sans-serif }
body { max-width: 60rem; margin: 2rem auto; padding: 0 1rem }
ul { list-style: none; margin: 0; padding-left: 2.5rem }
li { position: relative; padding: .3rem 0 }
ul ul li::before { content: ""; position: absolute; left: -1.5rem; top: 0; width: 1.5rem;
  height: 1.7rem; border: solid #8889; border-width: 0 0 1px 1px }
ul ul li:not(:last-child)::after { content: ""; position: absolute; left: -1.5rem; top: 0;
  bottom: 0; border-left: 1px solid #8889 }
span { display: inline-block; border: 1px solid #8889; border-left: .4rem solid #b87503;
  border-radius: .3rem; padding: .3rem .8rem }
span.Online { border-left-color: #2a8a3e }
span.Failed { border-left-color: #d1242f }
small { opacity: .7 }
</style>
<h1>Dependency Report</h1>
<p>A resource comes online after all that hang below it.</p>
{%- macro tree(name) %}
<li><span class="{{ rows[name].state }}">{{ name }}<br>
<small>{{ rows[name].type }}, {{ rows[name].state }}</small></span>
{%- if rows[name].depends_on %}
<ul>{% for needed in rows[name].depends_on %}{{ tree(needed) }}{% endfor %}</ul>
{%- endif %}</li>
{%- endmacro %}
{%- for group, names in groups.items() %}
<h2>{{ group }}</h2>
<ul>{% for name in names %}{{ tree(name) }}{% endfor %}</ul>
{%- endfor %}
</html>
"""


def page(resources: Sequence[Data], wanted: Sequence[str]) -> str:
    """The resources called `wanted` by their groups, each above all that it depends on."""
    import jinja2  # which few calls of the shell need

    rows: Mapping[str, Data] = {row["name"]: row for row in resources}
    groups: dict[str, list[str]] = {}
    for name in wanted:
        groups.setdefault(rows[name]["group"], []).append(name)
    made = jinja2.Environment(autoescape=True, undefined=jinja2.StrictUndefined)
    return made.from_string(PAGE).render(rows=rows, groups=groups)


def tops(resources: Sequence[Data], group: str | None = None) -> list[str]:
    """Those that no other one depends on, of one group or of all."""
    needed = {name for row in resources for name in row["depends_on"]}
    return [
        row["name"]
        for row in resources
        if row["name"] not in needed and group in (None, row["group"])
    ]


async def report(call: Call, received: list[Any]) -> None:
    """Of the resources and groups that are named or come through the pipeline, else of all."""
    api = call.session.api
    resources: list[Data] = await api.get("/resources")
    wanted: list[str] = []
    for name in call.get("Resource") or []:
        wanted.append((await row_of(api, RESOURCE, name))["name"])
    for name in call.get("Group") or []:
        wanted += tops(resources, (await row_of(api, GROUP, name))["name"])
    for item in received:
        if isinstance(item, Record) and item.kind == GROUP.name:
            wanted += tops(resources, text(item))
        elif isinstance(item, Record) and item.kind == RESOURCE.name:
            wanted.append(text(item))
        elif not isinstance(item, Record) or item.kind != "Cluster":
            raise Failure(f"{text(item)!r} from the pipeline is neither a resource nor a group")
    content = page(resources, wanted or tops(resources))
    await call.out(write(call, "Dependency Report.htm", content))


CMDLETS = (
    Cmdlet(
        "Get-ClusterResourceDependencyReport",
        "Draws what resources need to be online before them, as a page in a file.",
        report,
        (
            Parameter("Resource", "texts", 1, ("Name",), names="resource"),
            *(Parameter("Group", "texts", names="group"), CLUSTER),
        ),
        gathers=True,
        examples=("Get-ClusterGroup sql01 | Get-ClusterResourceDependencyReport",),
    ),
)
