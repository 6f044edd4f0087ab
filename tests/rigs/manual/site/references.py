"""The pages that have only an introduction in the repository. The site has the rest."""

from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

from tests.rigs.manual import (
    command_reference,
    fault_reference,
    http_reference,
    incident_reference,
    python_reference,
)

GENERATORS: Mapping[Path, Callable[[], Iterator[str]]] = {
    Path("docs/reference/api-objects.md"): http_reference.object_blocks,
    Path("docs/reference/api-operations.md"): http_reference.operation_blocks,
    Path("docs/reference/commands.md"): command_reference.blocks,
    Path("docs/reference/fault-catalogue.md"): fault_reference.blocks,
    Path("docs/reference/incidents.md"): incident_reference.blocks,
    Path("docs/reference/python-api.md"): python_reference.blocks,
}
PLACEHOLDER = "> `make manual` generates the rest of this page from the source"
"""How the last paragraph of such a page begins."""


def complete(page: Path, text: str) -> str:
    """Return the page's text, with the generated part in place of its placeholder."""
    introduction, placeholder, _ = text.partition(PLACEHOLDER)
    if not placeholder:
        raise ValueError(
            f"{page} is generated: end it with a paragraph that begins {PLACEHOLDER!r}"
        )
    return introduction + "\n\n".join(GENERATORS[page]()) + "\n"
