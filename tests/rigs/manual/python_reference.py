"""Describes the `hvlab` package and its pytest plugin, for docs/reference/python-api.md.

Members are read from the source, which has their types as written and the docstrings of attributes.
"""

import ast
import inspect
import itertools
import re
from collections.abc import Iterator, Mapping
from typing import Any, cast, get_args

import hvlab
from hvlab import _public, plugin
from hvlab._plugin.names import MARKER
from hvlab.faults import FaultCommand, FaultOptions
from hvlab.options import MigrateOptions, VmOptions
from tests.rigs.manual import fault_reference, http_reference
from tests.rigs.manual.markdown import CODE, code_list, fence, prose, sentence, table

Function = ast.FunctionDef | ast.AsyncFunctionDef

SIGNATURE_WIDTH = 80
INTERNAL = {"exit_code", "is_internal", "remedies", "from_json", "is_ours"}
"""Members of `LabError` and `Gap` that only hvlab's own commands use."""

OPTION_TYPES = (VmOptions, MigrateOptions, FaultOptions)
LINKED = {*_public.__all__, "FaultCommand", *(kind.__name__ for kind in OPTION_TYPES)}


def link(name: str) -> str:
    return f"[`{name}`](#{name.replace('.', '').lower()})"


def docstring(text: str | None) -> str:
    """Convert a docstring, and link the package's names in it."""

    def link_name(code: re.Match[str]) -> str:
        name = code[0].strip("`")
        return link(name) if name in LINKED or re.fullmatch(r"Lab\.\w+", name) else code[0]

    return CODE.sub(link_name, prose(inspect.cleandoc(text or "")))


def type_cell(annotation: ast.expr | None) -> str:
    if annotation is None:
        return ""
    text = re.sub(r"ClassVar\[(.*)\]", r"\1", ast.unparse(annotation))
    names = [name for name in re.findall(r"(?<!')\b\w+", text) if name in LINKED]
    return f"[`{text}`](#{names[0].lower()})" if names else f"`{text}`"


def definition_of(value: Any) -> ast.stmt:
    (definition,) = ast.parse(inspect.getsource(value)).body
    return definition


def class_body(kind: type) -> list[ast.stmt]:
    # The errors name `hvlab.errors` as their module, which only imports them.
    for module in (inspect.getmodule(kind), inspect.getmodule(hvlab.LabError.__init__)):
        assert module is not None
        for node in ast.parse(inspect.getsource(module)).body:
            if isinstance(node, ast.ClassDef) and node.name == kind.__name__:
                return node.body
    raise LookupError(f"the source of {kind.__name__} was not found")


def own_statements(kind: type) -> Iterator[ast.stmt]:
    """Yield the statements of a class, its private bases and their constructors."""
    for owner in kind.__mro__:
        if owner is kind or owner.__module__.startswith("hvlab.lab._"):
            for node in class_body(owner):
                yield node
                if isinstance(node, ast.FunctionDef) and node.name == "__init__":
                    yield from node.body


def is_public(kind: type, name: str) -> bool:
    is_internal = name in INTERNAL and issubclass(kind, hvlab.LabError | hvlab.Gap)
    return not name.startswith("_") and not is_internal


def has_decorator(function: Function, name: str) -> bool:
    return name in map(ast.unparse, function.decorator_list)


def attributes(kind: type) -> Iterator[tuple[str, ast.expr | None, str]]:
    """Yield the name, the type and the docstring of each attribute and property."""
    for node, following in itertools.pairwise([*own_statements(kind), None]):
        text = ""
        match following:
            case ast.Expr(ast.Constant(str(value))):
                text = value
        match node:
            case ast.AnnAssign(ast.Name(name) | ast.Attribute(ast.Name("self"), name), annotation):
                yield name, annotation, text
            case ast.Assign([ast.Attribute(ast.Name("self"), name)]):
                yield name, None, text
            case ast.FunctionDef(name) if has_decorator(node, "property"):
                yield name, node.returns, ast.get_docstring(node) or ""


def attribute_table(kind: type) -> Iterator[str]:
    rows: dict[str, tuple[str, str, str]] = {}
    for name, annotation, text in attributes(kind):
        if is_public(kind, name):
            rows.setdefault(name, (f"`{name}`", type_cell(annotation), docstring(text)))
    if rows:
        yield table(("attribute", "type", "description"), rows.values())


def parameters(function: Function) -> list[str]:
    """Return the public parameters as they are written."""
    arguments = function.args

    def written(argument: ast.arg, default: ast.expr | None) -> str:
        return ast.unparse(argument) + (f" = {ast.unparse(default)}" if default else "")

    missing = [None] * (len(arguments.args) - len(arguments.defaults))
    texts = list(map(written, arguments.args, [*missing, *arguments.defaults]))
    if arguments.vararg or arguments.kwonlyargs:
        texts.append(f"*{ast.unparse(arguments.vararg) if arguments.vararg else ''}")
    texts += map(written, arguments.kwonlyargs, arguments.kw_defaults)
    if arguments.kwarg:
        texts.append(f"**{ast.unparse(arguments.kwarg)}")
    return [text for text in texts if text not in ("self", "cls") and not text.startswith("_")]


def signature(function: Function, start: str, *, has_result: bool = True) -> str:
    end = f") -> {ast.unparse(function.returns)}" if has_result and function.returns else ")"
    texts = parameters(function)
    line = f"{start}({', '.join(texts)}{end}"
    if len(line) > SIGNATURE_WIDTH:
        line = "\n".join([f"{start}(", *(f"    {text}," for text in texts), end])
    decorators = (f"@{ast.unparse(decorator)}" for decorator in function.decorator_list)
    return fence("python", "\n".join([*decorators, line]))


def function_section(heading: str, function: Function) -> Iterator[str]:
    keyword = "async def" if isinstance(function, ast.AsyncFunctionDef) else "def"
    declaration = signature(function, f"{keyword} {function.name}")
    yield heading
    yield declaration
    yield docstring(ast.get_docstring(function))
    words = dict.fromkeys(re.findall(r"\w+", declaration))
    if types := [word for word in words if word in LINKED and word != function.name]:
        yield f"Types: {', '.join(map(link, types))}."


def method_sections(kind: type, level: str) -> Iterator[str]:
    methods = [node for node in own_statements(kind) if isinstance(node, Function)]
    for method in sorted(methods, key=lambda method: method.name):
        if is_public(kind, method.name) and not has_decorator(method, "property"):
            yield from function_section(f"{level} {kind.__name__}.{method.name}", method)


def lab_section() -> Iterator[str]:
    (constructor,) = (
        node
        for node in own_statements(hvlab.Lab)
        if isinstance(node, ast.FunctionDef) and node.name == "__init__"
    )
    yield "## Lab"
    yield signature(constructor, "Lab", has_result=False)
    yield docstring(hvlab.Lab.__doc__)
    yield from attribute_table(hvlab.Lab)
    yield from method_sections(hvlab.Lab, "###")


def class_section(kind: type) -> Iterator[str]:
    yield f"### {kind.__name__}"
    yield docstring(kind.__doc__)
    bases = [base.__name__ for base in kind.__mro__[1:] if base.__name__ in LINKED]
    if issubclass(kind, AssertionError):
        yield "It is an `AssertionError`."
    elif bases:
        yield f"It is a subclass of {link(bases[0])}."
    if issubclass(kind, hvlab.LabError):
        yield f"Its `definite` is {kind.definite}."
    yield from attribute_table(kind)
    yield from method_sections(kind, "####")


def option_section(kind: type, descriptions: Mapping[str, str]) -> Iterator[str]:
    yield f"### {kind.__name__}"
    if kind.__doc__:
        yield docstring(kind.__doc__)
    rows = (
        (f"`{name}`", type_cell(annotation), sentence(prose(descriptions.get(name, ""))))
        for name, annotation, _ in attributes(kind)
    )
    yield table(("keyword", "type", "description"), rows)


def field_descriptions(body: str) -> dict[str, str]:
    fields = http_reference.schemas()[body]["properties"]
    return {name: field.get("description", "") for name, field in fields.items()}


def keyword_sections() -> Iterator[str]:
    flags = fault_reference.options_of_add()
    fault_help = {
        name: flags[flag].help
        for name in FaultOptions.__annotations__
        if (flag := name.removesuffix("_").replace("_", "-")) in flags
    }
    yield "## Keyword arguments and names"
    yield from option_section(VmOptions, field_descriptions("CreateBody"))
    yield (
        "The keywords without a description are [a VM's keys in a topology](topology.md#vms), or "
        "options of [`hvlab vm create`](commands.md#hvlab-vm-create)."
    )
    yield from option_section(MigrateOptions, field_descriptions("MigrateBody"))
    yield from option_section(FaultOptions, fault_help)
    yield "### FaultName"
    names = get_args(hvlab.FaultName)
    yield ", ".join(f"[`{name}`](fault-catalogue.md#{name})" for name in names)
    yield "### FaultCommand"
    names = get_args(FaultCommand)
    yield ", ".join(f"[`{name}`](commands.md#hvlab-fault-{name})" for name in names)


class OptionRows:
    """Takes the place of pytest's parser, and keeps a table row for each option."""

    def __init__(self) -> None:
        self.rows: list[tuple[str, str]] = []

    def getgroup(self, _name: str) -> "OptionRows":
        return self

    def addoption(self, flag: str, **settings: Any) -> None:
        value = settings.get("metavar") or "|".join(settings.get("choices", ()))
        self.rows.append((code_list([f"{flag} {value}".strip()]), prose(settings["help"])))


def plugin_section() -> Iterator[str]:
    yield "## The pytest plugin"
    for node in ast.parse(inspect.getsource(plugin)).body:
        if isinstance(node, ast.FunctionDef) and has_decorator(node, "pytest.fixture"):
            yield f"### The fixture {node.name}"
            yield docstring(ast.get_docstring(node))
    call, _, purpose = MARKER.partition(": ")
    yield "### The marker"
    yield fence("python", f"@pytest.mark.{call}".replace(", ", ",\n" + " " * 19))
    yield f"Use it to {purpose}. The arguments are those of {link('Lab')}."
    options = OptionRows()
    plugin.pytest_addoption(cast(Any, options))
    yield "### Options of pytest"
    yield table(("option", "description"), options.rows)


def blocks() -> Iterator[str]:
    values = [getattr(hvlab, name) for name in _public.__all__]
    classes = [value for value in values if inspect.isclass(value) and value is not hvlab.Lab]
    yield from plugin_section()
    yield from lab_section()
    yield "## Functions"
    for function in filter(inspect.isfunction, values):
        definition = definition_of(function)
        assert isinstance(definition, Function)
        yield from function_section(f"### {function.__name__}", definition)
    yield "## Results and handles"
    for kind in classes:
        if not issubclass(kind, Exception):
            yield from class_section(kind)
    yield "## Errors"
    for kind in classes:
        if issubclass(kind, Exception):
            yield from class_section(kind)
    yield from keyword_sections()
