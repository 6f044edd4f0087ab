"""`python -m tests.rigs.bench`: as `hvlab bench`, with the benchmarks of hvlab's own parts too."""

from cli.session import Json
from lab.bench import parts, runner
from lab.commands.bench import HtmlFile, JsonFile, Listed, Memory, Names, Rounds
from tests.rigs.bench import table
from tests.rigs.command import run_command


def main(
    names: Names = None,
    rounds: Rounds = None,
    memory: Memory = None,
    listed: Listed = False,
    html_file: HtmlFile = None,
    json_file: JsonFile = None,
    as_json: Json = False,
) -> None:
    """Run the benchmarks of a cluster, and those of hvlab's own parts."""
    benchmarks = parts.BENCHMARKS | table.BENCHMARKS
    if listed:
        runner.show_list(benchmarks)
        return
    runner.run(
        benchmarks,
        names or [],
        rounds=rounds,
        memory=memory,
        html_file=html_file,
        json_file=json_file,
        as_json=as_json,
    )


if __name__ == "__main__":
    run_command(main)
