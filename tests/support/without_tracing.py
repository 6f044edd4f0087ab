"""Runs a command with ptrace, userfaultfd and their relatives denied, as a container does.

Usage: python without_tracing.py COMMAND...
"""

import ctypes
import errno
import os
import platform
import struct
import sys

PREFIX = (sys.executable, "-I", __file__)
# ptrace, userfaultfd, process_vm_readv and pidfd_getfd
DENIED = {"x86_64": (101, 323, 310, 438), "aarch64": (117, 282, 270, 438)}
LOAD, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
ERROR, ALLOW = 0x50000, 0x7FFF0000
PR_SET_NO_NEW_PRIVS, PR_SET_SECCOMP, FILTER_MODE = 38, 22, 2


def deny():
    rules = [(LOAD, 0, 0, 0)]
    for number in DENIED[platform.machine()]:
        rules += [(JUMP_IF_EQUAL, 0, 1, number), (RETURN, 0, 0, ERROR | errno.EPERM)]
    install_filter(rules)


def install_filter(rules):
    """Apply seccomp rules to this process and its children, and allow all other calls."""
    rules = [*rules, (RETURN, 0, 0, ALLOW)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *rule) for rule in rules))
    program = struct.pack("HP", len(rules), ctypes.addressof(code))
    libc = ctypes.CDLL(None)
    assert libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0
    assert libc.prctl(PR_SET_SECCOMP, FILTER_MODE, program) == 0


if __name__ == "__main__":
    deny()
    os.execvp(sys.argv[1], sys.argv[1:])
