import subprocess
import sys
from pathlib import Path

from coordinator.io.api.docs_page import docs_page


def test_text_of_the_document_is_escaped_and_schemas_are_linked():
    text = '"><script>'
    listed = {"type": "array", "items": {"$ref": "#/components/schemas/Vm"}}
    response = {"description": text, "content": {"application/json": {"schema": listed}}}
    operation = {
        "summary": text,
        "parameters": [{"name": text, "in": "query", "description": text}],
        "responses": {"200": response},
    }

    page = docs_page(
        {
            "info": {"title": text, "description": text},
            "paths": {text: {"get": operation}},
            "components": {"schemas": {text: {"title": text}}},
        }
    )

    assert "<script" not in page
    assert "<h1>&#34;&gt;&lt;script&gt;</h1>" in page
    assert '<td>array of <a href="#Vm">Vm</a></td>' in page


def test_coordinator_starts_without_importing_jinja2():
    code = "import sys, coordinator.io.program; print('jinja2' in sys.modules)"

    output = subprocess.check_output([sys.executable, "-c", code], cwd=Path(__file__).parents[4])

    assert output == b"False\n"
