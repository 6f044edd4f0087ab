"""The API's data for the live views, taken from a coordinator core."""

import json

from console.live.picture import PictureData
from coordinator.status.io import from_status
from tests.support.parsed_html import ParsedHtml

WITNESS = {"name": "quorum1", "kind": "Disk", "votes": 1, "state": "Held", "counted": True}


def picture_fields(world):
    snapshot = world.core.snapshot()
    attempts = list(snapshot.attempts)
    return {
        "status": from_status.status(snapshot),
        "nodes": snapshot.nodes,
        "networks": snapshot.networks,
        "quorum": snapshot.quorum,
        "attempts": [attempt for attempt in attempts if attempt["live"]],
    }


def with_storage(data):
    """Add a witness, and a volume that node b reaches only through its owner a."""
    access = {"a": "direct", "b": "redirected"}
    volume = {
        **{"name": "Volume1", "state": "direct", "owner": "a", "path": "Volume1"},
        "nodes": [{"node": node, "access": how, "reason": ""} for node, how in access.items()],
    }
    paths = [{"node": "a", "up": 2, "of": 2}, {"node": "b", "up": 0, "of": 2}]
    return {
        **data,
        "quorum": {**data["quorum"], "witness": {**WITNESS, "holder": "a"}},
        "volumes": [volume],
        "disks": [{"clustered": True, "state": "Online", "paths": paths}],
    }


def picture_data(data):
    return PictureData(**data)


def renamed(data, names, suffix):
    """Return a copy in which each of these names has the suffix."""
    text = json.dumps(data)
    for name in names:
        text = text.replace(json.dumps(name) + ",", json.dumps(name + suffix) + ",")
        text = text.replace(json.dumps(name) + "}", json.dumps(name + suffix) + "}")
    return json.loads(text)


def text_of(markup):
    return "\n".join(ParsedHtml(markup).texts)
