"""The OpenAPI document as an HTML page, without scripts or external resources."""

import json
from collections.abc import Mapping
from functools import partial
from importlib import resources
from typing import Any


def docs_page(document: Mapping[str, Any]) -> str:
    """Render `document` with `docs_page.html`. All its text is HTML-escaped."""
    import jinja2  # imported lazily to keep startup fast

    environment = jinja2.Environment(
        autoescape=True, undefined=jinja2.StrictUndefined, trim_blocks=True, lstrip_blocks=True
    )
    environment.filters["indented_json"] = partial(json.dumps, indent=2)
    template = resources.files("coordinator.io.api").joinpath("docs_page.html").read_text("utf-8")
    return environment.from_string(template).render(document)
