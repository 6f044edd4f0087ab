"""The runner of the manual's examples fails when a page shows what a command does not do."""

import subprocess

import pytest

from tests.support.doc_examples import differences, read_steps, to_bash


def passes(page, folder):
    steps = list(read_steps(page))
    bash = subprocess.run(
        ["bash", "-c", to_bash(steps)], cwd=folder, capture_output=True, text=True, check=False
    )
    return bash.returncode == 0 and not differences(steps, bash.stdout)


def console(*lines):
    return "\n".join(["```console", *lines, "```\n"])


@pytest.mark.parametrize(
    "page",
    [
        console("$ seq 4", "1", "...", "4"),
        console("$ echo one two \\", "  three", "one ... three"),
        console("$ echo took 1 min 2.5 s.", "took 980 ms."),
        console("$ false   # exit code 1"),
        console("$ echo 1/2/2027 9:05 a.txt", "12/30/2026    11:35 a.txt"),
        console("$ echo web01: OnlinePending on node1; echo done", "done"),
        console("$ (sleep 0.2; touch late) &")
        + "<!-- test waits for: ls late -->\n"
        + console("$ ls late", "late"),
        console("$ name=web01") + console("$ echo $name", "web01"),
        "<!-- varies: 1,024 -->\n" + console("$ echo 7 pages", "1,024 pages"),
        "<!-- file: a/b.txt -->\n```text\nit's $x\n```\n" + console("$ cat a/b.txt", "it's $x"),
        "<!-- test adds: b -->\n" + console("$ ! echo a   # exit code 1", "a b"),
        "<!-- test adds: b -->\n" + console("$ echo a -- c", "a b -- c"),
        "<!-- not run: it would fail -->\n```sh\nfalse\n```\n",
    ],
)
def test_true_page_passes(page, tmp_path):
    assert passes(page, tmp_path)


@pytest.mark.parametrize(
    "page",
    [
        console("$ echo 3 VMs", "4 VMs"),
        console("$ echo 64 MiB", "32 MiB"),
        console("$ seq 3", "1", "3"),
        console("$ seq 3", "1", "2"),
        console("$ seq 3", "...", "3", "...", "1", "..."),
        console("$ echo unmentioned"),
        console("$ false"),
        console("$ false && true", "$ true"),
        console("$ true   # exit code 1"),
        console("$ (exit 2)   # exit code 1"),
        console("$ exit", "$ true"),
        "<!-- varies: 1 -->\n" + console("$ echo 2 of 22", "1 of 11"),
        "<!-- varies: 1 -->\n" + console("$ echo no more pages", "1 pages"),
        "```sh\nfalse\ntrue\n```\n",
    ],
)
def test_untrue_page_fails(page, tmp_path):
    assert not passes(page, tmp_path)
