"""Steps that the tests and the screenshots of the live views share."""

import json
import re
import urllib.request

from playwright.sync_api import Locator

from tests.console.driver import Console, ConsoleLab


def post(lab: ConsoleLab, path: str, **body: object) -> dict[str, object]:
    """Send a request to the API, and do not wait for its effect."""
    request = urllib.request.Request(
        f"{lab.home.lab().api}/api/v1{path}",
        json.dumps(body).encode(),
        {"Content-Type": "application/json"},
    )
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with direct.open(request, timeout=60) as response:
        return dict(json.load(response))


def in_picture(ui: Console, label: str) -> Locator:
    """Return the object of the picture whose label starts with `label`."""
    return ui.centre.get_by_role("button", name=re.compile(f"^{label}"))


def right_click(ui: Console, target: str, *labels: str) -> None:
    in_picture(ui, target).click(button="right")
    for label in labels:
        ui.entry(label).click()
