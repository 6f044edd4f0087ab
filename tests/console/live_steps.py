"""Steps that the tests and the screenshots of the live views share."""

import json
import re
import urllib.request

from playwright.sync_api import Locator, expect

from console.model.menus import LIVE_MIGRATE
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


def interrupt_in_three_ways(ui: Console, first: str, second: str) -> list[Locator]:
    """In a client's view, live migrate, quick migrate, and kill the node. Return their cards."""
    names = ("Live migration", "Quick migration", "Failover")
    cards = [ui.centre.get_by_role("region", name=name, exact=True) for name in names]
    ui.action(LIVE_MIGRATE, f"Live migrate to node {first}")
    expect(cards[0]).to_contain_text("Memory")
    ui.action("Quick migrate virtual machine to another node", f"Quick migrate to node {second}")
    expect(cards[1]).to_contain_text("Memory")
    ui.action("Inject Fault into its node", "Kill")
    ui.finish("Inject")
    expect(cards[2]).to_contain_text("Memory")
    return cards
