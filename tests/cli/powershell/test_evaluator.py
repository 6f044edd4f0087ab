"""What scripts do, told by what they put out. A line of output is a line here."""

import pytest

from tests.cli.powershell.scripting import run

NODES = """
$nodes = [pscustomobject]@{Name='node1'; State='Up'; Vms=3},
         [pscustomobject]@{Name='node2'; State='Down'; Vms=0}
"""


@pytest.mark.parametrize(
    ("script", "lines"),
    [
        ("1 + 2 * 3; 7 / 2; 6 / 2; 'a' + 1; 'ab' * 2", "7 3.5 3 a1 abab"),
        ("$x = 1..4; $x | % { $_ * 2 } | ? { $_ -gt 4 }", "6 8"),
        ("$a, $b = 1, 2, 3; $b.Count; $a += 4; $a", "2 5"),
        ("$x = @(); $x += 'a'; $x.Count; (,1).Count; @(1).Count", "1 1 1"),
        ("$h = @{a=1}; $h.B = 2; $h['b']; $h.Count; $h.Nothing", "2 2"),
        (
            "$i = 0; while (1) { $i++; if ($i -eq 2) { continue }; if ($i -gt 3) { break }; $i }",
            "1 3",
        ),
        (
            "foreach ($n in 'a', 'b') { $n }; if ($n -eq 'B') { 'same' } else { 'other' }",
            "a b same",
        ),
        ("function add([int]$a, $b = 2) { $a + $b }; add '1'; add -b 7 1; (add 1 1) + 1", "3 8 3"),
        ("function f { $args[1]; return 5; 6 }; f a b", "b 5"),
        ("$y = 1; function f { $y = 2; $global:z = 3 }; f; $y; $z", "1 3"),
        ("& { param($z) $z + 1 } 4; $b = { 'b' }; & $b", "5 b"),
        (
            "'abc' -like 'A*'; 'abc' -match '^b'; 1, 2 -contains 2; 'a' -ceq 'A'",
            "True False True False",
        ),
        ("for ($i = 0; $i -lt 9; $i += 2) { if ($i -eq 2) { continue }; $i }", "0 4 6 8"),
        ("do { $n++; $n } until ($n -ge 2); do { $n-- } while ($n -gt 0); $n", "1 2 0"),
        ("for (;;) { if (++$k -gt 2) { break } }; $k", "3"),
        ("$k = 3; -$k; !$k; ++$k; +$k", "-3 False 4"),
        ("$true -and -not $false; $null -eq $q; 1, 2, 3 -ne 2", "True True 1 3"),
        ("'{0}-{1:}' -replace '-', '+'; '{0}{1}' -f 'a', 2; 'a', 'b' -join '+'", "{0}+{1:} a2 a+b"),
        ("-7 % 3; 'a.b c' -split '[. ]'; 9223372036854775807 + 1", "-1 a b c 9.22337203685478e+18"),
        ("1KB; 0x10; [int]'12' + 1; [string]1 + 1", "1024 16 13 11"),
    ],
)
def test_values_and_statements(script: str, lines: str) -> None:
    ran = run(script)

    assert (ran.shown.split(), ran.complaints) == (lines.split(), [])


def test_texts_expand_variables_and_code_and_nothing_else() -> None:
    ran = run("$n = 'x'", '"$n.Length is $($n.Length)`t`$n ""q"" ${n}s"', "'$n ''q'''")

    assert ran.output == ['x.Length is 1\t$n "q" xs', "$n 'q'"]


def test_members_of_objects_are_read_and_set() -> None:
    ran = run(NODES, "$nodes[1].State = 'Up'; $nodes.State", "$nodes[0].Size = 1")

    assert ran.output == ["Up", "Up"]
    assert ran.complaints == ["there is no Size here that can be set"]


def test_an_error_ends_its_statement_and_is_remembered() -> None:
    ran = run("1 / 0; $?; 'on'; $Error.Count; $Error[0].Exception.Message")

    assert ran.output == [False, "on", 1, "nothing can be divided by zero"]
    assert ran.complaints == ["nothing can be divided by zero"]
    assert ran.errors[0].fields["Place"] == "line 1, column 3"


def test_catch_sees_what_is_thrown_and_finally_runs_last() -> None:
    ran = run(
        "try { throw 'no' } catch { \"got $_\" } finally { 'end' }",
        "try { 1 | % { 1 / 0 } } catch { 2 }",
    )

    assert (ran.output, ran.complaints) == (["got no", "end", 2], [])


def test_an_error_action_says_what_an_error_does() -> None:
    ran = run(
        "Write-Error a -ErrorAction SilentlyContinue; $Error.Count",
        "try { Write-Error b -ea Stop } catch { 'caught' }",
        "Write-Error c -ErrorAction Stop; 'never'",
    )

    assert (ran.output, ran.complaints) == ([1, "caught"], ["c"])


def test_output_and_errors_go_into_files() -> None:
    ran = run("1, 2 > out; 3 >> out; Get-Nothing 2> err; Get-Nothing 2>$null", "'a' > /no/file")

    assert ran.files["out"] == "1\n2\n3\n"
    assert "no command 'Get-Nothing'" in ran.files["err"]
    assert ran.complaints == ["/no/file cannot be written: No such file or directory"]


@pytest.mark.parametrize(
    ("script", "says"),
    [
        ("Get-Hlep", "there is no command 'Get-Hlep': did you mean Get-Help?"),
        ("1 | sort -Descnding", "there is no parameter -Descnding: did you mean -Descending?"),
        ("1 | measure -M", "-M is ambiguous: it may be -Maximum and -Minimum"),
        ("sleep soon", "-Seconds: 'soon' is no number"),
        ("1 | ? -Property", "-FilterScript needs a value"),
        ("1 | select -ea Perhaps", "'Perhaps' is none of Continue, SilentlyContinue, Stop, Ignore"),
        ("'a' - 1", "'a' is no number, and - needs one"),
        ("[int]'a'", "'a' is no number"),
        ("1..1000000", "that is too much: at most 100,000 at a time"),
        ("function r { r }; r", "this calls itself too deeply"),
        ("$true = 1", "$true cannot be changed"),
        ("'a' -match '('", "'(' is no pattern"),
    ],
)
def test_what_cannot_be_is_one_sentence(script: str, says: str) -> None:
    (complaint,) = run(script).complaints

    assert says in complaint


def test_exit_ends_a_script_with_its_code() -> None:
    ran = run("1; if ($true) { exit 3 }; 2")

    assert (ran.output, ran.code) == ([1], 3)


def test_a_session_remembers_variables_and_functions() -> None:
    assert run("$a = 2; function double($x) { $x * 2 }", "double $a").output == [4]
