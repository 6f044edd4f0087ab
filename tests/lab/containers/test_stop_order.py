import asyncio

from lab.containers import stop_order


async def test_container_waits_for_the_saves_if_the_whole_lab_stops(tmp_path):
    with stop_order.saver_running(tmp_path):
        stop_order.announce_stop(tmp_path)
        waiting = asyncio.create_task(stop_order.until_saved(tmp_path))
        done, _ = await asyncio.wait([waiting], timeout=stop_order.ANNOUNCEMENT_WAIT_S + 0.3)
        assert not done

    await waiting


async def test_single_container_stops_while_the_saver_runs(tmp_path):
    stop_order.announce_stop(tmp_path)  # by the lab's last stop

    with stop_order.saver_running(tmp_path):
        await stop_order.until_saved(tmp_path)

    assert not (tmp_path / stop_order.STOPPING).exists()
