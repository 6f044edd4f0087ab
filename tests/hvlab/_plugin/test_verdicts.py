"""The plugin finds the events about ignored settings in a lab's logs."""

import itertools

import pytest
from structlog.processors import LogfmtRenderer

from hvlab._plugin.verdicts import _ignored_settings
from protocol.event_ids import EventId

TEXT = f'In VM "a\\b", id={EventId.SETTING_IGNORED} has no effect.'


@pytest.mark.parametrize("order", list(itertools.permutations(["id", "text", "node"])))
def test_ignored_setting_is_found_once_by_its_id_in_any_order_of_fields(order, tmp_path):
    render = LogfmtRenderer(key_order=order)
    ids = (EventId.SETTING_IGNORED, EventId.GROUP_ONLINE)
    lines = [render(None, "info", {"id": int(each), "text": TEXT, "node": "a"}) for each in ids]
    (tmp_path / "coordinator.log").write_text("\n".join(lines))
    seen = set()

    assert list(_ignored_settings(tmp_path, seen)) == [TEXT]
    assert list(_ignored_settings(tmp_path, seen)) == []
