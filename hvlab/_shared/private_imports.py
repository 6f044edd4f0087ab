"""Imports hvlab's `protocol` as `_hvlab.protocol`, and so leaves its usual name to the user.

Its modules name each other as `protocol.x`. So each is run with an `__import__` that adds the
prefix. Nothing changes for any other module of the process.
"""

import builtins
import importlib
import sys
from collections.abc import Mapping, Sequence
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from pathlib import Path
from types import ModuleType

from hvlab._packaging.paths import ROOT

PREFIX = "_hvlab"


def load_names() -> dict[str, object]:
    """Return the names that `names.py` lists."""
    if str(ROOT) in sys.path:  # the program has asked for hvlab's packages, and may mix the two
        module = importlib.import_module("hvlab._shared.names")
    else:
        sys.meta_path.insert(0, _Finder())
        module = importlib.import_module(f"{PREFIX}.names")
    return {name: getattr(module, name) for name in module.__all__}


class _Finder:
    def find_spec(
        self, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if name == PREFIX:
            package = ModuleSpec(name, None, is_package=True)
            package.submodule_search_locations = [str(Path(__file__).parent), str(ROOT)]
            return package
        if not name.startswith(f"{PREFIX}."):
            return None
        spec = PathFinder.find_spec(name, path)
        if spec is not None and spec.origin is not None:
            spec.loader = _Loader(name, spec.origin)
        return spec


class _Loader(SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        vars(module)["__builtins__"] = {**vars(builtins), "__import__": _import}
        super().exec_module(module)


def _import(
    name: str,
    module_globals: Mapping[str, object] | None = None,
    module_locals: Mapping[str, object] | None = None,
    fromlist: Sequence[str] = (),
    level: int = 0,
) -> ModuleType:
    if level or name.partition(".")[0] != "protocol":
        return builtins.__import__(name, module_globals, module_locals, fromlist, level)
    module = builtins.__import__(f"{PREFIX}.{name}", module_globals, module_locals, fromlist)
    return module if fromlist else sys.modules[f"{PREFIX}.protocol"]
