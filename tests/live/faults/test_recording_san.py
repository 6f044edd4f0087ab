"""The recorder keeps the SAN's write log, and says so if it was deleted nevertheless."""

import asyncio
import fcntl
import os

import pytest

from lab.deploy.cluster import make_topology, running_cluster
from lab.process.home import Home
from lab.verify.checker.record import End
from lab.verify.recording.live import LiveRecorder
from san.io.write_log import write_log_files


async def test_recorder_locks_the_write_log_and_reports_its_loss(tmp_path):
    topology = make_topology(1, threshold=20, more="san: {luns: [{name: data, size: 64MiB}]}\n")
    async with running_cluster(topology, Home(tmp_path)) as cluster:
        lines, folder = asyncio.Queue(), cluster.lab.write_log_dir
        recorder = LiveRecorder(cluster.lab, cluster.api, lines.put_nowait)
        recording = asyncio.create_task(recorder.record())
        await asyncio.wait_for(lines.get(), 30)
        descriptor = os.open(folder, os.O_RDONLY)
        try:
            with pytest.raises(BlockingIOError):
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            write_log_files(folder)[-1].unlink()
        finally:
            os.close(descriptor)
            recorder.stop.set()
            await recording
    *_, end = (lines.get_nowait() for _ in range(lines.qsize()))
    assert end == End(at=end.at, writes_missing=True)
