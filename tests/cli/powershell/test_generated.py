"""Whatever is typed ends in output, in error records, or in one sentence; never in a traceback."""

from hypothesis import given, settings
from hypothesis import strategies as st

from cli.powershell.catalogue import CORE
from cli.powershell.errors import ScriptError
from cli.powershell.evaluator import Exit
from cli.powershell.operators import MATCHING, ORDER, OTHERS
from tests.cli.powershell.scripting import Ran, run

TURNS_MAX = 5

OPERATORS = ("+", "-", "*", "/", "%", "-and", "-or", ",", *OTHERS, *(f"-{one}" for one in ORDER))
LEAVES = st.sampled_from(
    [
        *("1", "0", "-3", "2.5", "'a'", "'b c'", '"x$a"', "$a", "$b", "$_", "$null", "$true"),
        *("@()", "@{k=1}", "$a.Count", "$Error[0]", "'*['", "1KB", "{ $_ }", "$a[0]", "9e300"),
    ]
)


def larger(values: st.SearchStrategy[str]) -> st.SearchStrategy[str]:
    return st.one_of(
        st.tuples(values, st.sampled_from([*OPERATORS, *(f"-{one}" for one in MATCHING)]), values)
        .map(" ".join)
        .map("({})".format),
        values.map("@({})".format),
        values.map("(-not {})".format),
        values.map('"<$({})>"'.format),
        values.map("[int]{}".format),
        values.map("({}).Name".format),
        st.tuples(values, values).map("({0[0]})[{0[1]}]".format),
        st.tuples(values, values).map("@{{{0[0]} = {0[1]}}}".format),
    )


VALUES = st.recursive(LEAVES, larger, max_leaves=6)
PARAMETERS = [
    f"{one.name} {' '.join(f'-{part.name}' for part in one.parameters[:many])}"
    for one in CORE
    for many in range(3)
]
COMMANDS = st.tuples(VALUES, st.sampled_from(PARAMETERS), VALUES).map(
    "{0[0]} | {0[1]} {0[2]}".format
)
SIMPLE = st.one_of(VALUES, COMMANDS, VALUES.map("$a = {}".format), VALUES.map("$a += {}".format))
STATEMENTS = st.one_of(
    SIMPLE,
    st.tuples(VALUES, SIMPLE).map("if ({0[0]}) {{ {0[1]} }}".format),
    st.tuples(SIMPLE, VALUES).map("do {{ {0[0]} }} until ({0[1]})".format),
    st.tuples(VALUES, SIMPLE).map("while ({0[0]}) {{ {0[1]} }}".format),
    st.tuples(VALUES, SIMPLE).map("foreach ($b in {0[0]}) {{ {0[1]}; continue }}".format),
    st.tuples(SIMPLE, SIMPLE).map("try {{ {0[0]} }} catch {{ {0[1]} }}".format),
    SIMPLE.map("function f($a) {{ {} }}; f 1 2".format),
    VALUES.map("throw {}".format),
)


class Hurried(Ran):
    """Ends endless loops after some turns."""

    async def pause(self, seconds: float) -> None:
        self.slept += 1
        if self.slept > TURNS_MAX:
            raise Exit(1)


@settings(max_examples=300, deadline=None)
@given(st.lists(STATEMENTS, max_size=4).map("; ".join))
def test_a_generated_script_runs_to_an_end(script: str) -> None:
    ran = run(script, ran=Hurried())

    assert isinstance(ran.shown, str)


@settings(max_examples=300, deadline=None)
@given(st.text(alphabet="ab1$_ .,;|&(){}[]@'\"`#-+=<>%?\n", max_size=25))
def test_any_signs_run_or_are_refused_in_a_sentence(script: str) -> None:
    try:
        ran = run(script, ran=Hurried())
    except ScriptError:
        return
    assert isinstance(ran.shown, str)
