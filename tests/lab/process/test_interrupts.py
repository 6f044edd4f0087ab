import contextlib
import os
import signal
import subprocess
import sys

import pytest

from lab.process.interrupts import interrupt_on_termination, shielding_children, uninterrupted


def test_sigint_is_restored_when_the_last_uninterrupted_block_exits() -> None:
    first, second = contextlib.ExitStack(), contextlib.ExitStack()
    first.enter_context(uninterrupted())
    second.enter_context(uninterrupted())

    first.close()
    signal.raise_signal(signal.SIGINT)  # nobody is told
    second.close()

    with pytest.raises(KeyboardInterrupt):
        signal.raise_signal(signal.SIGINT)


def test_second_sigterm_does_not_interrupt_cleanup() -> None:
    with interrupt_on_termination():
        with pytest.raises(KeyboardInterrupt):
            signal.raise_signal(signal.SIGTERM)
        signal.raise_signal(signal.SIGTERM)  # while it clears away

    assert signal.getsignal(signal.SIGTERM) is signal.SIG_DFL


# Python handles a signal that comes just before a blocking call only when that call returns. So
# these programs wait in short steps, as the commands do between two seeds or two imports.
POOL = """
import sys, time
from tests.rigs.sim.seed_pool import worker_pool
try:
    with worker_pool(2) as pool:
        print("started", flush=True)
        result = pool.map_async(time.sleep, [600, 600])
        while not result.ready():
            result.wait(0.1)
except KeyboardInterrupt:
    sys.exit("interrupted")
"""
IMPORT = """
import sys, time
class Slow:
    def find_spec(self, name, *_):
        if name == sys.argv[2]:
            print("started", flush=True)
            while True:
                time.sleep(0.1)
sys.meta_path.insert(0, Slow())
from hvlab._root import main
main()
"""


@pytest.mark.live
@pytest.mark.parametrize(
    "program",
    [[POOL], [IMPORT, "bench", "typer"], [IMPORT, "bench", "lab.commands.bench"]],
    ids=["workers start", "program is imported", "command is imported"],
)
def test_ctrl_c_to_the_process_group_prints_one_line(program) -> None:
    with subprocess.Popen(
        [sys.executable, "-c", *program],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        process_group=0,
    ) as process:
        assert process.stdout.readline() == "started\n"
        os.killpg(process.pid, signal.SIGINT)
        _, err = process.communicate(timeout=60)

    (line,) = err.splitlines()
    assert process.returncode == 1
    assert "interrupted" in line


@pytest.mark.live
def test_shielded_child_survives_sigint_and_the_parent_still_gets_it() -> None:
    with shielding_children():
        child = subprocess.run(
            [sys.executable, "-c", "import signal; signal.raise_signal(2)"], check=False
        )

    assert child.returncode == 0
    with pytest.raises(KeyboardInterrupt):
        signal.raise_signal(signal.SIGINT)
