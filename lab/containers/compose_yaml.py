"""Write a compose document for people: with comments, and with shared settings said once."""

import sys
import textwrap
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import yaml

WIDTH = 100
INDENT = "  "

Document = dict[str, Any]


@dataclass(frozen=True, slots=True)
class Group:
    """Services whose common settings get an anchor. Each group is a part of the one before it."""

    anchor: str
    comment: str
    services: Sequence[str]


class _Dumper(yaml.SafeDumper):
    """Uses anchors only for text of several lines, and puts short collections on one line."""

    def ignore_aliases(self, data: Any) -> bool:
        return not (isinstance(data, str) and "\n" in data)

    def represent_text(self, text: str) -> yaml.ScalarNode:
        """Write text of several lines as a block."""
        style = "|" if "\n" in text else None
        return self.represent_scalar("tag:yaml.org,2002:str", text, style)

    def represent_data(self, data: Any) -> yaml.Node:
        is_root = not self.object_keeper
        self.object_keeper.append(data)
        node = super().represent_data(data)
        if isinstance(node, yaml.CollectionNode) and not is_root:
            node.flow_style = len(str(data)) <= WIDTH - 20
        return node


_Dumper.add_representer(str, _Dumper.represent_text)


def dump_yaml(spec: Document) -> str:
    return yaml.dump(spec, Dumper=_Dumper, sort_keys=False, width=sys.maxsize)


def dump_readable(spec: Document, groups: Sequence[Group], comments: Mapping[str, str]) -> str:
    """Return YAML that loads as `spec`, with an `x-` key for each group.

    `comments` has the text above a service or a top-level key.
    """
    services = {name: dict(service) for name, service in spec["services"].items()}
    anchors: dict[str, str] = {}
    blocks = []
    for group in groups:
        first = group.services[0]
        common = {
            key: value
            for key, value in services[first].items()
            if all(services[name].get(key) == value for name in group.services)
        }
        heading = f"x-{group.anchor}: &{group.anchor}"
        blocks.append(_comment(group.comment) + _block(heading, anchors.get(first), common))
        for name in group.services:
            anchors[name] = group.anchor
            for key in common:
                del services[name][key]
    entries = []
    for name, service in services.items():
        heading = dump_yaml({name: None}).removesuffix(" null\n")  # quoted, if YAML needs that
        entries.append(
            _comment(comments.get(name, "")) + _block(heading, anchors.get(name), service)
        )
    blocks.append("services:\n" + textwrap.indent("\n".join(entries), INDENT))
    for key in ("networks", "volumes"):
        blocks.append(_comment(comments.get(key, "")) + dump_yaml({key: spec[key]}))
    return "\n".join(blocks)


def _block(heading: str, anchor: str | None, settings: Document) -> str:
    merge = f"<<: *{anchor}\n" if anchor else ""
    body = dump_yaml(settings) if settings else ""
    return f"{heading}\n{textwrap.indent(merge + body, INDENT)}"


def _comment(text: str) -> str:
    return "".join(f"# {line}\n" for line in textwrap.wrap(text, WIDTH - 4))
