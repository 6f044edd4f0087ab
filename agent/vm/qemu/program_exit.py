"""Explains why the program of a container image has failed."""

from agent.vm.qemu.console_tail import ConsoleTail
from protocol.failure_causes import PROGRAM_EXIT_REASON
from protocol.processors import DEFAULT_PROCESSOR, PROCESSORS, Processor

_SIGNAL_NAMES = (
    *("HUP", "INT", "QUIT", "ILL", "TRAP", "ABRT", "BUS", "FPE", "KILL", "USR1", "SEGV", "USR2"),
    *("PIPE", "ALRM", "TERM", "STKFLT", "CHLD", "CONT", "STOP", "TSTP", "TTIN", "TTOU", "URG"),
    *("XCPU", "XFSZ", "VTALRM", "PROF", "WINCH", "IO", "PWR", "SYS"),
)
_SIGNALS = {128 + number: f"SIG{name}" for number, name in enumerate(_SIGNAL_NAMES, start=1)}
"""The guest's signals, by the status of a program that they have ended."""


def describe_exit(status: int, output: bytes, processor: Processor | None) -> str:
    tail = ConsoleTail()
    tail.feed(output)
    cause = _SIGNALS.get(status)
    exited = f"{PROGRAM_EXIT_REASON} {status}"
    sentences = [f"{exited}." if cause is None else f"{exited} ({cause})."]
    if cause == "SIGILL":
        sentences.append(_processor_advice(processor or DEFAULT_PROCESSOR))
    return " ".join([*sentences, tail.describe()])


def _processor_advice(processor: Processor) -> str:
    if "avx2" in processor.features:
        return (
            "It may need instructions beyond AVX2, such as AVX-512, which QEMU emulates for no "
            "node's processor: use a build for x86-64-v3."
        )
    better = next(
        model
        for model in PROCESSORS.values()
        if model.maker is processor.maker and "avx2" in model.features
    )
    return (
        f"It may need instructions that its processor ({processor.name}) lacks, such as AVX2: give "
        f"the nodes `processor: {better.name}` in the topology, and leave compatibility mode off."
    )
