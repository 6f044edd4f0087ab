"""Derives the manual's table of sources, and its count of unconfirmed facts.

A fact is a default, a limit or an error id of a strict lab. The catalogue and the table of
personalities name the source beside it, and one without a source is unconfirmed.
"""

from collections import Counter
from dataclasses import dataclass

from coordinator.properties import PROPERTIES
from coordinator.store.group_properties import GROUP, RESOURCE, Number
from protocol.vm_settings.adapter_list import ADAPTER_SETTINGS
from protocol.vm_settings.host import HOST_SETTINGS
from protocol.vm_settings.setting import Kind
from protocol.vm_settings.switches import SWITCH_SETTINGS
from protocol.vm_settings.table import SETTINGS
from protocol.windows.personalities import RELEASES, Feature
from protocol.windows.sources import Source

SOURCES = {source.key: source for source in Source} | {"none": None}
LIMIT_OPTIONS = {"range", "values", "least", "step", "needs", "limit-source"}
NUMERIC_SETTINGS = {
    setting.name
    for table in (SETTINGS, HOST_SETTINGS, ADAPTER_SETTINGS, SWITCH_SETTINGS)
    for setting in table.values()
    if setting.kind in (Kind.NUMBER, Kind.MEMORY)
}
BOUNDED_PROPERTIES = {
    "Cluster": {name.lower() for name, entry in PROPERTIES.items() if not entry.is_text},
    "ClusterGroup": {name.lower() for name, kind in GROUP.items() if isinstance(kind, Number)},
    "ClusterResource": {
        name.lower() for name, kind in RESOURCE.items() if isinstance(kind, Number)
    },
}


@dataclass(frozen=True)
class Fact:
    kind: str
    subject: str
    name: str
    source: Source | None


def facts(modules):
    """Return all facts. `modules` has the catalogue's rows by the name of their module."""
    found = list(_of_personalities())
    for module, rows in modules.items():
        for row in _on_windows(rows):
            if row["Kind"] == "error":
                found.append(_of_error(module, row))
            elif row["Kind"] == "cmdlet":
                found += _of_cmdlet(row)
            elif row["Kind"] == "type":
                found += _of_type(row)
    return found


def _on_windows(rows):
    return [row for row in rows if row["State"] != "refused" and "extension" not in row["Options"]]


def _source(row, option="source"):
    return SOURCES[row["Options"].get(option, "none")]


def _of_personalities():
    for release in RELEASES.values():
        defaults = (release.new_defaults, release.strict_defaults, release.strict_resource_defaults)
        names = ["version", "functional_level", "vm_versions"]
        names += [name for table in defaults for name in table]
        assert set(release.sources) <= set(names), release.title
        for name in names:
            yield Fact("default", f"release {release.title}", name, release.sources.get(name))
    for feature in Feature:
        if feature.name.startswith("DEFAULT_"):
            yield Fact("default", "a new VM", feature.label, None)


def _of_error(subject, row):
    name = f"{row['Options'].get('id', 'its own name')} for {row['Name']}"
    return Fact("error id", subject, name, _source(row))


def _of_cmdlet(cmdlet):
    name = cmdlet["Name"]
    if "class" in cmdlet["Options"]:
        own_class = cmdlet["Options"]["class"].rpartition(".")[2]
        yield Fact("error id", name, own_class, _source(cmdlet))
    for row in _on_windows(cmdlet["Children"]):
        options = row["Options"]
        is_bounded = options.get("setting") in NUMERIC_SETTINGS or LIMIT_OPTIONS & set(options)
        if row["Kind"] == "error":
            yield _of_error(name, row)
        elif row["Kind"] == "parameter" and is_bounded:
            yield Fact("limit", name, f"-{row['Name']}", _source(row, "limit-source"))


def has_default(row):
    """A real property that is no setting only reports the lab's state."""
    is_setting = {"settable", "setting", "source"} & set(row["Options"])
    return row["Name"] != "Name" and (row["State"] != "real" or bool(is_setting))


def _of_type(type_row):
    subject = type_row["Name"].rpartition(".")[2]
    for row in _on_windows(type_row["Children"]):
        name = row["Name"]
        if has_default(row):
            yield Fact("default", subject, name, _source(row))
        for change in row["Children"]:
            if change["Kind"] == "release":
                yield Fact("default", subject, f"{name} from {change['Name']}", _source(change))
        is_bounded = name.lower() in BOUNDED_PROPERTIES.get(subject, ())
        if "settable" in row["Options"] and (is_bounded or "range" in row["Options"]):
            yield Fact("limit", subject, name, _source(row, "limit-source"))


def tables(all_facts):
    """Yield the lines of the manual."""
    counts = Counter(fact.source for fact in all_facts)
    yield (
        f"Of {len(all_facts)} defaults, limits and error ids, {len(all_facts) - counts[None]} have "
        f"a source and {counts[None]} are unconfirmed."
    )
    yield from ("", "| key | source | facts |", "|---|---|---|")
    for source in Source:
        yield f"| `{source.key}` | {source.value} | {counts[source]} |"
