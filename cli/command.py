"""`api_command`, which turns a function into a Typer command that uses the cluster's API."""

import functools
import inspect
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any, Concatenate

import typer

from cli.session import (
    ApiUrl,
    Command,
    CommandRunner,
    CommonOptions,
    Json,
    Lab,
    Session,
    get_runner,
)

_COMMON_PARAMETERS = [
    inspect.Parameter(name, inspect.Parameter.KEYWORD_ONLY, default=default, annotation=annotation)
    for name, annotation, default in (
        ("ctx", typer.Context, inspect.Parameter.empty),
        ("as_json", Json, False),
        ("lab", Lab, None),
        ("api", ApiUrl, None),
    )
]


@dataclass(frozen=True, slots=True)
class Prompter:
    """Asks the user a question before the command looks for the API."""

    runner: CommandRunner
    options: CommonOptions

    def prompt(self, question: str) -> str | None:
        """Return the answer, or None if there is no terminal, or with --json."""
        return self.runner.prompt(self.options, question)


def api_command(
    function: Callable[Concatenate[Session, ...], Awaitable[int]] | Callable[..., Command],
) -> Callable[..., None]:
    """Add --json, --name and --api to the parameters of `function`, and run it in a session.

    `function` is one of:

    * An async function that takes the `Session` first and returns the exit code.
    * A plain function that checks its arguments and returns a `Command`. It runs before the lab is
      looked up, so its usage errors need no lab. To ask for confirmation, it takes a `Prompter`
      first.
    """
    body: Callable[..., Any] = function
    parameters = list(inspect.signature(body).parameters.values())
    is_async = inspect.iscoroutinefunction(body)
    prompts = bool(parameters) and parameters[0].annotation is Prompter

    @functools.wraps(body)
    def run(
        ctx: typer.Context, as_json: bool, lab: str | None, api: str | None, **arguments: Any
    ) -> None:
        runner, options = get_runner(ctx), CommonOptions(as_json, lab, api)
        if is_async:
            command: Command = functools.partial(body, **arguments)
        elif prompts:
            command = body(Prompter(runner, options), **arguments)
        else:
            command = body(**arguments)
        runner.run(options, command)

    own = parameters[1:] if is_async or prompts else parameters
    vars(run)["__signature__"] = inspect.Signature([*own, *_COMMON_PARAMETERS])  # Typer reads it
    return run
