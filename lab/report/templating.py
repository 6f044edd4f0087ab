"""Render the HTML templates that lie beside their modules."""

import jinja2

from protocol.io.packages import ROOT

_ENVIRONMENT = jinja2.Environment(
    loader=jinja2.FileSystemLoader(ROOT),
    autoescape=True,
    undefined=jinja2.StrictUndefined,
    trim_blocks=True,
    lstrip_blocks=True,
    keep_trailing_newline=True,
)


def render(template: str, **values: object) -> str:
    """Render `template`, a path that starts with its package. Values are HTML-escaped."""
    return _ENVIRONMENT.get_template(template).render(values)
