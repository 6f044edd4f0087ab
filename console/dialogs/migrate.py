"""Starting a live migration. The strip below the centre pane then shows its progress."""

from cli.paths import path
from console.frame.dialog import Dialog, act
from console.frame.fields import choice_field, hint, radio_field, rate_of, text_field
from console.frame.page import Page
from console.frame.registry import Command
from console.model.migrations import watchable_rate
from console.model.state import Data

BEST_NODE = ""


async def start(page: Page, vm: str, body: Data) -> None:
    attempt = (await page.api.post(path("vms", vm, "migrate"), body))["attempt"]
    page.migrations.follow(attempt)
    page.feed.fetch_attempt(attempt)


async def migrate(page: Page, vm: str, node: str) -> None:
    await act(page, f"Live migrate {vm} to {node}", lambda: start(page, vm, {"to": node}))


async def migrate_dialog(page: Page, vm: str) -> None:
    row = await page.api.vm(vm)
    others = [
        n
        for n, node_row in page.state.nodes.items()
        if n != row["node"] and node_row["state"] == "Up"
    ]
    slow, seconds = watchable_rate(row)

    async def submit() -> None:
        rate = rate_of(custom) if limit.value == "custom" else {"slow": slow}.get(limit.value)
        await start(page, vm, {"to": node.value or None, "rate": rate})

    with Dialog(page, f"Live migrate {vm}", submit, "Migrate"):
        nodes = {BEST_NODE: "Best possible node"} | {name: name for name in others}
        node = choice_field("Destination node", nodes, BEST_NODE, api="to")
        limits = {
            "none": "As fast as the cluster allows",
            "slow": f"Slow enough to watch: {slow}, up to about {seconds} s",
            "custom": "Another limit",
        }
        limit = radio_field("Rate limit", limits, "none")
        custom = text_field(
            "Limit", "118MB/s", "For example 50MB/s or 1Gbit/s", api="rate rate_bytes_per_s"
        )
        custom.bind_visibility_from(limit, "value", value="custom")
        hint(f"{vm} keeps running on {row['node']} while its memory is copied.")


async def dismiss(page: Page) -> None:
    page.migrations.dismiss(page.state)
    page.refresh()


COMMANDS: dict[str, Command] = {
    "migrate": migrate,
    "migrate-dialog": migrate_dialog,
    "dismiss-migration": dismiss,
}
