import contextlib
import signal

import pytest

from lab.process.interrupts import interrupt_on_termination, uninterrupted


def test_the_last_who_clears_away_lets_ctrl_c_through_again() -> None:
    first, second = contextlib.ExitStack(), contextlib.ExitStack()
    first.enter_context(uninterrupted())
    second.enter_context(uninterrupted())

    first.close()
    signal.raise_signal(signal.SIGINT)  # nobody is told
    second.close()

    with pytest.raises(KeyboardInterrupt):
        signal.raise_signal(signal.SIGINT)


def test_whoever_ends_a_program_twice_at_once_lets_it_clear_away_all_the_same() -> None:
    with interrupt_on_termination():
        with pytest.raises(KeyboardInterrupt):
            signal.raise_signal(signal.SIGTERM)
        signal.raise_signal(signal.SIGTERM)  # while it clears away

    assert signal.getsignal(signal.SIGTERM) is signal.SIG_DFL
