"""Makes `agent` and hvlab's other generic names importable, unless the program has its own.

The wheel has a copy at its top level, which a `.pth` file loads into every Python process. So this
imports nothing of hvlab, and little else. An entry at the end of `sys.path` would not do, because a
package anywhere on the path hides a user's folder that has no `__init__.py`.

PYTEST_DONT_REWRITE keeps pytest from warning that this was imported before its plugins.
"""

# Importing pathlib or typing would slow down every start of Python.
# ruff: noqa: PTH113, PTH118, PTH120, PTH208
import os
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence
    from importlib.machinery import ModuleSpec
    from types import ModuleType


class FallbackFinder:
    """Asks the finders after it first, and supplies only what they lack."""

    def __init__(self, root: str) -> None:
        self._root = root
        self._packages = frozenset(os.listdir(root))

    def find_spec(
        self, name: str, path: "Sequence[str] | None" = None, target: "ModuleType | None" = None
    ) -> "ModuleSpec | None":
        if name.partition(".")[0] not in self._packages or self._root in sys.path:
            return None
        from importlib.machinery import PathFinder

        parent = name.rpartition(".")[0]
        parent_file = getattr(sys.modules.get(parent), "__file__", None)
        if parent_file and not parent_file.startswith(self._root):
            return None  # the user's own package
        later = sys.meta_path[sys.meta_path.index(self) + 1 :]
        specs = (each.find_spec(name, path, target) for each in later if hasattr(each, "find_spec"))
        theirs = next(filter(None, specs), None)
        if theirs and (theirs.loader or not parent):
            return theirs
        ours = PathFinder.find_spec(name, [os.path.join(self._root, *parent.split("."))])
        if theirs is None:
            return ours
        if ours is None or ours.loader is None or ours.submodule_search_locations is None:
            return theirs
        # A plain folder such as agent/policies/ must not hide our package, nor be hidden by it.
        ours.submodule_search_locations[:0] = theirs.submodule_search_locations or ()
        return ours


def install() -> None:
    root = os.path.realpath(os.path.join(os.path.dirname(__file__), "hvlab", "_packages"))
    if root in sys.path or any(isinstance(finder, FallbackFinder) for finder in sys.meta_path):
        return
    if _runs_our_module(root):
        sys.path.append(root)  # no file in a user's plain folder may replace a part of it
    else:
        sys.meta_path.insert(0, FallbackFinder(root))


def _runs_our_module(root: str) -> bool:
    """Return whether this is `python -m` with a module that only hvlab has."""
    if sys.argv[:1] != ["-m"]:
        return False
    parts = sys.orig_argv[-len(sys.argv)].removeprefix("-m").split(".")

    def is_in(folder: str) -> bool:
        stem = os.path.join(folder, *parts)
        return os.path.isfile(f"{stem}.py") or os.path.isfile(f"{stem}/__main__.py")

    return is_in(root) and not any(map(is_in, [".", *sys.path]))
