"""The bytes of a save, as the relay of a real lab counts them."""

from lab.bench.benchmark import Options
from lab.bench.storage.disk_links import measure_saved_bytes


async def test_save_sends_each_byte_once(tmp_path):
    options = Options(memory_bytes=0, rounds=1, folder=tmp_path / "lab", note=lambda _: None)

    (result,) = await measure_saved_bytes(options)

    assert 1.0 < result.figure < 1.1
