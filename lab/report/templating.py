"""Render the HTML templates that lie beside the modules of `lab`."""

from pathlib import Path

import jinja2

_ENVIRONMENT = jinja2.Environment(
    loader=jinja2.FileSystemLoader(Path(__file__).parent.parent),
    autoescape=True,
    undefined=jinja2.StrictUndefined,
    trim_blocks=True,
    lstrip_blocks=True,
    keep_trailing_newline=True,
)


def render(template: str, **values: object) -> str:
    """Render `template`, a path relative to `lab/`. Values are HTML-escaped."""
    return _ENVIRONMENT.get_template(template).render(values)
