"""The graph of imports between source files."""

import ast
import functools
from importlib.util import resolve_name
from pathlib import Path

ROOT = Path(__file__).parents[2]


@functools.cache
def is_module(name):
    path = ROOT.joinpath(*name.split("."))
    return path.is_dir() or path.with_suffix(".py").is_file()


def statements(node):
    """Yield all statements below `node`. Expressions are most of a tree, and hold no import."""
    for field in ("body", "handlers", "cases", "orelse", "finalbody"):
        for child in getattr(node, field, ()):
            yield child
            yield from statements(child)


def imported_modules(source, package):
    """Map each module that `source` imports to whether it does so only for type checking."""
    imported, nodes = {}, [*statements(ast.parse(source))]
    for_types = {
        inner
        for node in nodes
        if isinstance(node, ast.If) and getattr(node.test, "id", "") == "TYPE_CHECKING"
        for inner in node.body
    }
    for node in nodes:
        modules = []
        if isinstance(node, ast.Import):
            modules = [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            base = resolve_name("." * node.level + (node.module or ""), package)
            names = (f"{base}.{alias.name}" for alias in node.names)
            modules = [name if is_module(name) else base for name in names]
        for module in modules:
            imported[module] = imported.get(module, True) and node in for_types
    return imported


@functools.cache
def import_graph(*packages):
    """Return `imported_modules` for each module of the packages."""
    graph = {}
    for path in (path for package in packages for path in (ROOT / package).rglob("*.py")):
        module = ".".join(path.relative_to(ROOT).with_suffix("").parts)
        imported = imported_modules(path.read_text(), module.rpartition(".")[0])
        graph[module.removesuffix(".__init__")] = imported
    return graph
