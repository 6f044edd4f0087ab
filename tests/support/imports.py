"""The graph of imports between source files."""

import ast
from importlib.util import resolve_name
from pathlib import Path

ROOT = Path(__file__).parents[2]


def is_module(name):
    path = ROOT.joinpath(*name.split("."))
    return path.is_dir() or path.with_suffix(".py").is_file()


def imported_modules(source, package):
    """Return the modules that `source` imports, also in functions and for type checking."""
    found = set()
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            found.update(alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            base = resolve_name("." * node.level + (node.module or ""), package)
            names = (f"{base}.{alias.name}" for alias in node.names)
            found.update(name if is_module(name) else base for name in names)
    return found


def import_graph(*packages):
    """Return the modules that each module of the packages imports."""
    graph = {}
    for path in (path for package in packages for path in (ROOT / package).rglob("*.py")):
        module = ".".join(path.relative_to(ROOT).with_suffix("").parts)
        imported = imported_modules(path.read_text(), module.rpartition(".")[0])
        graph[module.removesuffix(".__init__")] = imported
    return graph
