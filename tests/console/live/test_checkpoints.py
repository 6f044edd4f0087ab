"""A VM's checkpoints in the browser, and a cluster whose name contains markup."""

import contextlib
import sqlite3
from pathlib import Path

import msgpack
import pytest
from playwright.sync_api import expect

from lab.deploy.in_use import STORE
from tests.console.driver import open_console, running_lab

TOPOLOGY = """\
name: checkpoints
timing: {delay: 1s, threshold: 10}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
nodes: {node1: }
vms:
  sql01: {memory: 1MiB, checkpoints: [clean]}
"""
MARKUP = "<img src=x onerror=alert(1)>{{7*7}}`${1}`</script>\"'&"


@pytest.fixture(scope="module")
def console_lab(tmp_path_factory):
    with running_lab(tmp_path_factory.mktemp("checkpoints"), TOPOLOGY) as started:
        yield started


@pytest.fixture(scope="module")
def ui(browser, console_lab):
    with open_console(browser, console_lab.url) as opened:
        yield opened


def test_checkpoint_is_taken_applied_and_deleted(ui):
    ui.select("Services and applications", "sql01")
    ui.action("Take checkpoint...")
    ui.page.get_by_role("dialog").get_by_label("Name").fill("<b>two</b>")
    ui.finish("Take")
    ui.menu(ui.row("clean").first, "Apply...")
    ui.finish("Apply")

    table = ui.page.get_by_role("grid", name="Checkpoints")
    expect(table).to_contain_text("<b>two</b>")
    expect(ui.centre.locator(".hv-grid", has=table).locator(".hv-count")).to_have_text("2")
    ui.menu(ui.row("clean").first, "Delete Checkpoint Subtree...")
    ui.finish("Delete")

    expect(table).to_have_count(0)


def store_cluster_name(lab, name):
    """Only an earlier release accepts any name, so it is written into the store."""
    lab.data("fault", "kill", "coordinator")
    (store,) = Path(lab.started["state_dir"]).rglob(STORE)
    with contextlib.closing(sqlite3.connect(store)) as db, db:
        (row,) = db.execute("SELECT value FROM rows WHERE key = 'cluster'").fetchone()
        renamed = msgpack.packb(msgpack.unpackb(row) | {"name": name})
        db.execute("UPDATE rows SET value = ? WHERE key = 'cluster'", (renamed,))
    lab.data("fault", "restart", "coordinator", apart=True)


def test_markup_in_a_name_is_escaped(ui, console_lab) -> None:
    store_cluster_name(console_lab, MARKUP)
    console_lab.data("vm", "create", f"vm {MARKUP}", "--memory", "1MiB")  # for an event
    ui.select(MARKUP)
    ui.page.reload()  # now the name is also part of the page's source
    expect(ui.title).to_have_text(f"Cluster {MARKUP}")
    expect(ui.actions.get_by_role("heading")).to_have_text(MARKUP)
    ui.menu(ui.item(MARKUP))
    expect(ui.page.get_by_role("menu")).to_have_accessible_name(MARKUP)
    ui.entry("Add Node").click()
    expect(ui.dialog).to_contain_text(f"cluster {MARKUP}.")
    ui.finish("Cancel")
    ui.select("Failover Cluster Manager")
    expect(ui.row(MARKUP)).to_be_visible()
    ui.action("Manage a Cluster")
    expect(ui.dialog.get_by_role("radio")).to_contain_text(MARKUP)
    ui.finish()
    ui.select("Cluster Events")
    expect(ui.centre.get_by_role("gridcell").filter(has_text=MARKUP).first).to_be_visible()
    ui.menu(ui.item("Services and applications"), "New virtual machine")
    ui.dialog.get_by_label("Name").fill("<img src=x>\u202e")
    ui.press("Create")
    expect(ui.dialog.get_by_role("alert")).to_contain_text("<img src=x>")

    expect(ui.page.locator("img")).to_have_count(0)
    ui.finish("Cancel")
