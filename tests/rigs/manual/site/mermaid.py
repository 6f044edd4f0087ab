"""Lets the site draw its diagrams offline, with the copy of Mermaid that nicegui ships.

That copy is a set of JavaScript modules, which a browser does not load from `file:` URLs. So they
become `data:` URLs in an import map, which `assets/diagrams.js` installs.
"""

import base64
import importlib.metadata
import json
import os
import re
from pathlib import Path

FOLDER = "nicegui/elements/mermaid/dist"
MODULES_SCRIPT = Path("assets/mermaid-modules.js")
SCRIPTS = (MODULES_SCRIPT, Path("assets/diagrams.js"))
RELATIVE_IMPORT = re.compile(r"""(["'`])\./([\w.-]+\.js)\1""")


def modules_script() -> str:
    folder = Path(str(importlib.metadata.distribution("nicegui").locate_file(FOLDER)))
    if not (folder / "index.js").exists():
        raise FileNotFoundError(f"nicegui has moved its Mermaid from {FOLDER}: correct FOLDER")
    urls = {}
    for module in sorted(folder.glob("*.js")):
        code = RELATIVE_IMPORT.sub(r'"mermaid/\2"', module.read_text(encoding="utf-8"))
        encoded = base64.b64encode(code.encode()).decode()
        urls[f"mermaid/{module.name}"] = f"data:text/javascript;base64,{encoded}"
    return f"window.mermaidModules = {json.dumps(urls)};\n"


def with_scripts(page: Path, text: str) -> str:
    """Add the scripts to a page that has a diagram. They are too large for every page."""
    if "```mermaid" not in text:
        return text
    paths = (os.path.relpath(script, page.parent) for script in SCRIPTS)
    return text + "".join(f'\n<script src="{path}"></script>\n' for path in paths)
