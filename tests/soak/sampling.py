"""Reads the resource usage of a lab's processes and files, as samples for `growth.py`."""

import contextlib
import re
from collections import Counter
from pathlib import Path

import aiohttp
import psutil

from lab.process.procfs import all_processes, command_name, descendants

SEQUENCE_NUMBER = re.compile(r"\.\d+$|(?<=writes-)\d+|[0-9a-f]{16}")
"""What distinguishes the rotated files of a log, of the SAN's write log, and of etcd."""


def sample_processes(programs):
    """Sample each program, given as a `Process` by name, and all of its descendants."""
    everything, pids = all_processes(), {}
    for name, process in programs.items():
        pids[name] = process.pid
        for child in descendants(process, among=everything):
            pids[f"{name}/{command_name(child.pid)}[{child.pid}]"] = child.pid
    sample = {("lab", "processes"): len(pids)}
    for name, pid in pids.items():
        with contextlib.suppress(psutil.NoSuchProcess, FileNotFoundError, ProcessLookupError):
            sample |= {(name, quantity): value for quantity, value in _usage(pid).items()}
    return sample


def _usage(pid):
    """Memory leaves out guest memory, which is shared. A leak of that shows in the mappings."""
    process = psutil.Process(pid)
    memory = process.memory_info()
    return {
        "memory bytes": memory.rss - memory.shared,
        "mappings": Path(f"/proc/{pid}/maps").read_bytes().count(b"\n"),
        "descriptors": process.num_fds(),
        "threads": process.num_threads(),
    }


def sample_files(folder):
    """Sample the size of each file, with its rotated copies. LUN files have a fixed size."""
    sample = Counter()
    for path in folder.rglob("*"):
        with contextlib.suppress(FileNotFoundError):
            name = SEQUENCE_NUMBER.sub("", str(path.relative_to(folder)))
            sample[name, "file bytes"] += path.stat().st_size
    return {**sample, ("lab", "files"): len(sample)}


async def sample_metrics(url):
    async with aiohttp.request("GET", f"{url}/metrics", raise_for_status=True) as response:
        lines = (await response.text()).splitlines()
    return {("coordinator", "metric series"): sum(not line.startswith("#") for line in lines)}
