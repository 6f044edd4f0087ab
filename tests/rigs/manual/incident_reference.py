"""Describes the built-in incidents, for docs/reference/incidents.md."""

from collections.abc import Iterator

from lab.incidents import library
from tests.rigs.manual.markdown import prose


def blocks() -> Iterator[str]:
    for incident in map(library.read, library.names()):
        yield f"## {incident.name}"
        yield prose(incident.title)
        for heading, text in incident.sections.items():
            yield f"**{heading}:** {prose(text)}"
