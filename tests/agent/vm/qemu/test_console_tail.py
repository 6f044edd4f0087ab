"""The console's last lines in a failure message."""

from agent.vm.qemu.console_tail import ConsoleTail


def tail_of(*chunks):
    tail = ConsoleTail()
    for chunk in chunks:
        tail.feed(chunk)
    return tail


def test_panic_is_shown_without_its_stack_trace():
    tail = tail_of(
        b"[    1.0] no disk\r\n[    1.1] Kernel pa",
        b"nic - not syncing: VFS\r\n" + b"[    1.2]  dump_stack+0x44\r\n" * 30,
    )

    assert tail.has_panic
    assert tail.describe().endswith(": no disk | Kernel panic - not syncing: VFS")


def test_command_mentioning_panic_is_not_a_panic():
    assert not tail_of(b"# dmesg | grep 'Kernel panic - not syncing'\r\n").has_panic


def test_output_is_reduced_to_short_printable_text():
    described = tail_of((b"x" * 500 + b"\n") * 100, b"\x1b[2J\x1bcred\x07\x00 \xff\n").describe()

    assert described.endswith("| red \ufffd")
    assert described.isprintable()
    assert len(described) < 900


def test_empty_console_is_named():
    assert "empty" in tail_of(b"\r\n").describe()
