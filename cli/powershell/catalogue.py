"""All cmdlets, and those that tell of them."""

from typing import Any

from cli.powershell import (
    changing,
    dependencies,
    diagnosing,
    forming,
    looking,
    missing,
    moving,
    objects,
    output,
    parameters,
    remoting,
    storing,
)
from cli.powershell.binding import Parameter
from cli.powershell.cmdlets import Call, Cmdlet
from cli.powershell.formatting import listed
from cli.powershell.operators import like
from cli.powershell.values import Failure, Names, Record, Shown
from protocol.suggestions import closest_match

MODULE = "FailoverClusters"
LANGUAGE = """
Known of the language: variables, texts with $names and $( ), @( ), @{ }, blocks, members, elements,
methods, operators, pipelines, > and 2>, if, switch, foreach, while, for, do, try, function, return,
break, continue, throw, exit: docs/reference/powershell.md. Get-Command lists the cmdlets,
Get-Help NAME explains one.
"""


def usage(cmdlet: Cmdlet) -> str:
    """The call with all its parameters, as the field writes it."""
    return " ".join([cmdlet.name, *(map(word, cmdlet.parameters))])


def word(parameter: Parameter) -> str:
    kind = parameter.kind
    name = f"[-{parameter.name}]" if parameter.position else f"-{parameter.name}"
    value = "" if kind == "switch" else f" <{kind.rstrip('s')}{'[]' if kind.endswith('s') else ''}>"
    return f"{name}{value}" if parameter.required else f"[{name}{value}]"


async def get_command(call: Call, received: list[Any]) -> None:
    wanted = call.get("Name") or ["*"]
    for cmdlet in ALL:
        module = MODULE if cmdlet in CLUSTER else "Core"
        if any(like(cmdlet.name, name) for name in wanted) and like(
            module, call.get("Module", "*")
        ):
            fields = {"Name": cmdlet.name, "Module": module, "Definition": cmdlet.summary}
            await call.out(Record("CommandInfo", Names(fields)))


async def get_help(call: Call, received: list[Any]) -> None:
    name = call.get("Name") or "about_Language"
    found = [one for one in ALL if like(one.name, name) or name.lower() in one.aliases]
    if name.lower().startswith("about"):
        return await call.out(Shown(LANGUAGE))
    if not found:
        near = closest_match(name, (one.name for one in ALL))
        raise Failure(
            f"there is no help for {name!r}" + (f": did you mean {near}?" if near else "")
        )
    if len(found) > 1:
        for one in found:
            await call.out(Record("Help", Names({"Name": one.name, "Synopsis": one.summary})))
        return
    only = found[0]
    fields = {"Name": only.name, "Synopsis": only.summary, "Syntax": usage(only)}
    if only.aliases:
        fields["Aliases"] = ", ".join(only.aliases)
    fields |= {f"Example {at}": line for at, line in enumerate(only.examples, 1)}
    await call.out(Shown(listed([Names(fields)])))


async def get_member(call: Call, received: list[Any]) -> None:
    for item in received[:1]:
        if not isinstance(item, Record | Names):
            raise Failure("only objects have properties")
        for name, value in (item.fields if isinstance(item, Record) else item).items():
            fields = {"Name": name, "MemberType": "Property", "Definition": type(value).__name__}
            await call.out(Record("MemberDefinition", Names(fields)))


async def import_module(call: Call, received: list[Any]) -> None:
    """The cmdlets are there from the start; the guide asks for the module first."""
    for name in call.get("Name"):
        if name.lower() != MODULE.lower():
            raise Failure(f"there is no module {name!r} here: the cluster's is {MODULE}")
        await remoting.check_module(call, MODULE)


TELLING = (
    Cmdlet(
        "Get-Command",
        "Lists the cmdlets.",
        get_command,
        (Parameter("Name", "texts", 1, names="cmdlet"), Parameter("Module")),
        ("gcm",),
        examples=("Get-Command *ClusterGroup",),
    ),
    Cmdlet(
        "Get-Help",
        "Explains a cmdlet.",
        get_help,
        (Parameter("Name", position=1, names="cmdlet"),),
        ("help", "man"),
        examples=("Get-Help Move-ClusterGroup",),
    ),
    Cmdlet(
        "Get-Member",
        "Lists the properties of an object.",
        get_member,
        aliases=("gm",),
        gathers=True,
        examples=("Get-Cluster | Get-Member",),
    ),
    Cmdlet(
        "Import-Module",
        "Takes the cmdlets of a module into the session.",
        import_module,
        (Parameter("Name", "texts", 1, required=True, choices=(MODULE,)),),
        ("ipmo",),
        examples=(f"Import-Module {MODULE}",),
    ),
)
CORE = (*objects.CMDLETS, *output.CMDLETS, *TELLING)
CLUSTER = tuple(
    remoting.of_module(cmdlet, MODULE)
    for cmdlet in (
        *looking.CMDLETS,
        *(deed.cmdlet() for deed in changing.DEEDS),
        *moving.CMDLETS,
        *forming.CMDLETS,
        *parameters.CMDLETS,
        *storing.CMDLETS,
        *diagnosing.CMDLETS,
        *dependencies.CMDLETS,
        *missing.CMDLETS,
    )
)
ALL = tuple(sorted((*CORE, *remoting.CMDLETS, *CLUSTER), key=lambda cmdlet: cmdlet.name))
