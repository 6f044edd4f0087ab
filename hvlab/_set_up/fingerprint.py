"""A digest of a function, with the user's functions and the values that it refers to.

It covers less than the function's file, so that the edit of a test does not build the lab again.
It reads the compiled code, and so comments and line numbers do not count.
"""

import contextlib
import dataclasses
import dis
import enum
import functools
import hashlib
import importlib.util
import inspect
import os
import re
import sys
import types
from collections.abc import Callable, Iterator, Mapping, Set
from pathlib import Path, PurePath
from typing import Any

from hvlab._set_up.places import is_users, portable_name

PLAIN_TYPES = (type(None), int, float, complex, bytes, bytearray, range, enum.Enum, re.Pattern)
VALUE_MODULES = ("datetime", "decimal", "fractions", "ipaddress", "uuid")
"""The `repr` of their objects has the whole value."""

ATTRIBUTE_DEPTH = 2
"""How far the attributes of a library's object are followed, as in `request.config.option`."""


def unwrap(function: Callable[..., Any]) -> Any:
    """Return the function itself, without decorators, bound arguments and its object."""
    while True:
        if isinstance(function, functools.partial):
            function = function.func
        elif isinstance(function, types.MethodType):
            function = function.__func__
        elif (inner := inspect.unwrap(function)) is not function:
            function = inner
        else:
            return function if inspect.isfunction(function) else type(function).__call__


def source_folder(function: Callable[..., Any]) -> Path:
    return Path(unwrap(function).__code__.co_filename).absolute().parent


def name_of(function: Callable[..., Any]) -> str:
    inner = unwrap(function)
    return f"{Path(inner.__code__.co_filename).name}::{inner.__qualname__}"


class Fingerprint:
    def __init__(self, value: object, folder: Path) -> None:
        self.files: list[str] = []
        """The files that the values name. The caller adds their content, which may be large."""

        self._folder = folder
        self._numbers: dict[tuple[int, frozenset[str]], int] = {}
        self._visited: list[object] = []
        """Keeps the objects alive, so that no other gets one of their ids."""

        text = repr(self._describe(value, frozenset(), ATTRIBUTE_DEPTH))
        self.digest = hashlib.sha256(text.encode(errors="backslashreplace")).hexdigest()

    def _describe(self, value: Any, names: frozenset[str], depth: int) -> object:
        """`names` are those in the code that uses `value`, and so the attributes that matter."""
        if isinstance(value, str | PurePath):
            return self._describe_text(value)
        if isinstance(value, PLAIN_TYPES) or type(value).__module__ in VALUE_MODULES:
            return repr(value)
        if isinstance(value, tuple | list):
            return [self._describe(item, names, depth) for item in value]
        if isinstance(value, Set):
            return [self._describe(item, names, depth) for item in sorted(value, key=repr)]
        key = id(value), frozenset() if inspect.isfunction(value) else names
        if key in self._numbers:
            return "seen", self._numbers[key]
        self._numbers[key] = len(self._numbers)
        self._visited.append(value)
        return self._describe_object(value, names, depth)

    def _describe_text(self, value: str | PurePath) -> object:
        """The path of a file may differ between runs, as in a temporary folder."""
        text = os.fspath(value)
        if not os.path.isabs(text):  # noqa: PTH117 - most text is no path
            return text
        if os.path.isfile(text) and (isinstance(value, PurePath) or is_users(Path(text))):  # noqa: PTH113
            self.files.append(text)
            return "file", Path(text).name
        return portable_name(Path(text), self._folder) if isinstance(value, PurePath) else text

    def _describe_object(self, value: Any, names: frozenset[str], depth: int) -> object:
        if value is os.environ:
            return "environ"  # `_describe_function` has the variables that the code names
        if isinstance(value, Mapping):
            return self._describe(list(value.items()), names, depth)
        if isinstance(value, functools.partial):
            names |= _names_in(unwrap(value).__code__) if _is_python(value) else frozenset()
            return self._describe((value.func, value.args, value.keywords), names, depth)
        if isinstance(value, types.MethodType):
            return self._describe((value.__func__, value.__self__), names, depth)
        if isinstance(value, staticmethod | classmethod):
            return self._describe(value.__func__, names, depth)
        if isinstance(value, property):
            return self._describe(value.fget, names, depth)
        if inspect.isfunction(value) and is_users(Path(value.__code__.co_filename).absolute()):
            return self._describe_function(value)
        if inspect.isroutine(value) or _is_cached(value):
            wrapped = self._describe(getattr(value, "__wrapped__", None), names, depth)
            return getattr(value, "__qualname__", ""), wrapped
        if inspect.ismodule(value):
            used = {name: vars(value)[name] for name in sorted(names) if name in vars(value)}
            return value.__name__, self._describe(used if _is_of_user(value) else (), names, depth)
        if inspect.isclass(value):
            return self._describe_class(value, names)
        return self._describe_instance(value, names, depth)

    def _describe_function(self, function: types.FunctionType) -> object:
        names = _names_in(function.__code__)
        used_globals = {
            name: function.__globals__[name]
            for name in sorted(names)
            if name in function.__globals__ and not name.startswith("@")  # pytest's own
        }
        cells = []
        for name, cell in zip(
            function.__code__.co_freevars, function.__closure__ or (), strict=True
        ):
            if name != "__classdict__":  # Python's own, which has the class's line number
                with contextlib.suppress(ValueError):  # it has no value yet
                    cells.append(cell.cell_contents)
        values = (used_globals, cells, function.__defaults__, function.__kwdefaults__)
        codes = [self._describe_code(code) for code in _with_inner_code(function.__code__)]
        return codes, self._describe(values, names, ATTRIBUTE_DEPTH)

    def _describe_code(self, code: types.CodeType) -> object:
        constants = [each for each in code.co_consts if not isinstance(each, types.CodeType)]
        # A constant may be the name of an environment variable, which the code then reads.
        variables = [os.environ.get(each) for each in constants if _is_variable_name(each)]
        for instruction in dis.get_instructions(code):
            if instruction.opname == "IMPORT_NAME":
                self._add_module_file(instruction.argval)
        values = self._describe((constants, variables), frozenset(), 0)
        return code.co_code, code.co_exceptiontable, code.co_names, code.co_varnames, values

    def _add_module_file(self, name: str) -> None:
        """The function imports it when it runs, so the whole file counts."""
        with contextlib.suppress(ImportError, ValueError):
            spec = importlib.util.find_spec(name)
            if spec and spec.has_location and spec.origin and is_users(Path(spec.origin)):
                self.files.append(spec.origin)

    def _describe_class(self, kind: type, names: frozenset[str]) -> object:
        if not _is_of_user(sys.modules.get(kind.__module__)):
            return kind.__module__, kind.__qualname__
        members = {
            name: member
            for name, member in vars(kind).items()
            if not name.startswith("_") or inspect.isroutine(member) or name in names
        }
        return kind.__qualname__, self._describe((kind.__bases__, members), names, ATTRIBUTE_DEPTH)

    def _describe_instance(self, value: Any, names: frozenset[str], depth: int) -> object:
        kind = type(value)
        if dataclasses.is_dataclass(value):
            wanted = [field.name for field in dataclasses.fields(value)]
        elif kind is types.SimpleNamespace or _is_of_user(sys.modules.get(kind.__module__)):
            wanted = sorted({*getattr(value, "__dict__", ()), *getattr(kind, "__slots__", ())})
        else:
            wanted = sorted(name for name in names if not name.startswith("_")) if depth else []
            depth -= 1
        attributes = {}
        for name in wanted:
            with contextlib.suppress(Exception):  # it has none, or it is a property that fails
                attributes[name] = getattr(value, name)
        return self._describe((kind, attributes), names, depth)


def _with_inner_code(code: types.CodeType) -> Iterator[types.CodeType]:
    yield code
    for constant in code.co_consts:
        if isinstance(constant, types.CodeType):
            yield from _with_inner_code(constant)


def _names_in(code: types.CodeType) -> frozenset[str]:
    return frozenset(name for inner in _with_inner_code(code) for name in inner.co_names)


def _is_python(function: Callable[..., Any]) -> bool:
    return inspect.isfunction(unwrap(function))


def _is_cached(value: object) -> bool:
    return type(value).__module__ == "functools" and hasattr(value, "__wrapped__")


def _is_variable_name(value: object) -> bool:
    return isinstance(value, str) and value.isidentifier() and value.isascii()


def _is_of_user(module: types.ModuleType | None) -> bool:
    file = getattr(module, "__file__", None)
    return isinstance(file, str) and is_users(Path(file).absolute())
