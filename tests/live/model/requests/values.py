"""Values for the parameters and fields of requests.

Booleans, choices and small numbers come from the OpenAPI document. Text is listed here by the
field's name, so a new field of that type fails the test until it is listed.
"""

from collections.abc import Callable, Sequence
from pathlib import Path
from random import Random

from tests.live.model.requests.objects import Objects, names

NAMES = ("db", "web", "DB", "mail", "Straße 1", "a'b c")
SIZES = ("1MiB", "2MiB", "4MiB", 8 * 2**20)
NUMBERS = (0, 1, 1, 2, 2, 3, 4, 10, 20, 50, 100, 200, 1000)
MACS = ("00155D0A0001", "00:15:5d:0a:00:02", "00-15-5D-0A-00-03")
FOLDERS = ("", "C:\\ClusterStorage\\Volume1", "C:\\ClusterStorage\\Volume2\\VMs")
RATES = (0, "20MB/s", "200Mbit/s")

OF_LINUX_GUESTS = {
    *("guest", "kernel", "initrd", "append", "disk_image", "boot", "container_image", "ports"),
    *("env", "remove_env", "command", "files", "remove_files", "cap_add", "remove_cap_add"),
}
"""The guests here are synthetic, so a request with one of these would only be refused."""

CONSTANTS: dict[str, Sequence] = {
    **dict.fromkeys(("memory", "memory_in_use", "memory_minimum", "memory_demand"), SIZES),
    **dict.fromkeys(("memory_maximum", "size", "delta"), SIZES),
    **dict.fromkeys(("low_mmio_space", "high_mmio_space"), ("128MiB", "512MiB")),
    **dict.fromkeys(("notes", "text", "report"), ("one", "two words", "ü")),
    **dict.fromkeys(("smart_paging_path", "configuration_folder", "checkpoint_path"), FOLDERS),
    **dict.fromkeys(("vm_path", "vhd_path"), FOLDERS),
    **dict.fromkeys(("com1_path", "com2_path"), ("", "\\\\.\\pipe\\one")),
    **dict.fromkeys(("rate", "migration_rate"), RATES),
    **dict.fromkeys(("duration", "window", "timeout_s", "delay_s"), (0.5, 1.0)),
    **dict.fromkeys(("include", "ignore"), (["Inventory"], ["Network"])),
    "name": NAMES,
    **dict.fromkeys(("minimum_iops", "maximum_iops"), (0, 0, 100)),
    **dict.fromkeys(("controller_number", "controller_location"), (0, 0, 1, 2)),
    "memory_per_numa_node": ("1GiB",),
    "workload": ("ledger:rate=10/s", "uniform:rate=100kB/s", "idle"),
    "disks": (["1MiB"], ["2MiB", "1MiB"]),
    "tags": ("", "a,b"),
    "boot_order": ("CD,IDE,LegacyNetworkAdapter,Floppy", "IDE,CD,LegacyNetworkAdapter,Floppy"),
    "static_mac": ("", *MACS),
    "mac_minimum": ("00155D0B0000",),
    "mac_maximum": ("00155D0B00FF", "00155DFFFFFF"),
    "vlan_list": ("", "1-5", "7,9"),
    "acls": ("",),
    "qos_policy_id": ("", "5483010d-f8ce-573b-99b5-e44c7b16d43e"),
    "policy": ("2008r2", "downtime", "post-copy"),
    "downtime": ("50ms",),
    "interval": ("50ms",),
    "threshold": (5, 10),
    "address": ("10.0.1.200",),
    "migration_networks": ("", "10.0.2.0/24", "10.0.3.0/24,10.0.2.0/24"),
    "disk_paths": ({},),
    "remote_management": ({"MMC": True}, {"PowerShell": False}, {"PowerShell": True}),
    "confirm": (True,),
}

GROUP_SETTINGS = {
    "Priority": (0, 1000, 2000, 3000),
    "FailoverThreshold": (0, 1, 5),
    "FailoverPeriod": (1, 6),
    "AutoFailbackType": (0, 1),
    "Description": ("", "text"),
    "AntiAffinityClassNames": ([], ["a"], ["a", "b"]),
}
RESOURCE_SETTINGS = {
    "RestartAction": (0, 1, 2),
    "RestartThreshold": (0, 1, 3),
    "RestartPeriod": (1000, 900000),
    "OfflineAction": (0, 1, 2, 3),
    "DefaultMoveType": (0, 1, 4),
    "CheckHeartbeat": (0, 1),
    "Description": ("", "text"),
}


class Values:
    """Draws the values of one request."""

    def __init__(self, random: Random, now: Objects, folder: Path) -> None:
        self.random = random
        self.now = now
        self.folder = folder

    def one_of(self, choices: Sequence) -> object:
        """Return a name that does not exist if there is no choice."""
        return self.random.choice(choices) if choices else "missing"

    def some_of(self, choices: Sequence) -> list:
        count = self.random.choice((1, self.random.randint(0, len(choices))))
        return self.random.sample(choices, min(count, len(choices)))

    def spelled(self, rows: list) -> str:
        """Return an object's name as a user may give it: mostly as it is shown."""
        if not rows:
            return "missing"
        row = self.random.choice(rows)
        spellings = [row["name"], row["name"].upper(), row.get("guid", row["name"])]
        return self.random.choices(spellings, (8, 1, 1))[0]

    def node(self) -> str:
        return self.one_of(names(self.now.installations, "node"))

    def nodes(self) -> list:
        return self.some_of(names(self.now.nodes))

    def volume(self) -> str:
        return self.one_of(names(self.now.volumes))

    def vhd(self) -> str:
        return self.one_of(names(self.now.vhds, "full_path"))

    def free_vhd(self) -> str:
        return self.one_of([row["full_path"] for row in self.now.vhds if not row["vm"]])

    def new_vhd(self) -> str:
        return f"{self.volume()}/{self.one_of(('a', 'b', 'B', 'in/c', 'd', 'e', 'f'))}.vhd"

    def any_vhd(self) -> str:
        return self.one_of((self.vhd(), self.free_vhd(), self.free_vhd()))

    def disk_id(self) -> str:
        return self.one_of(names(self.now.disks, "id"))

    def new_folder(self) -> str:
        return str(self.folder / "exports" / str(self.random.randrange(10**9)))

    def witness(self) -> dict:
        share = {"kind": "FileShare", "path": str(self.folder / "share")}
        return self.one_of((share, {"kind": "Disk", "path": self.one_of(names(self.now.disks))}))

    def settings(self, table: dict, node_list: str) -> dict:
        choices = {**table, node_list: (self.nodes(), self.nodes())}
        chosen = self.random.sample(sorted(choices), self.random.randint(1, 2))
        return {name: self.one_of(choices[name]) for name in chosen}

    def from_schema(self, schema: dict) -> object:
        """Raises KeyError for a type whose values the schema does not give."""
        choices = [each for each in schema.get("anyOf", [schema]) if each.get("type") != "null"]
        schema = choices[0]
        if "enum" in schema:
            return self.one_of(schema["enum"])
        least = schema.get("minimum", 0)
        most = schema.get("maximum", max(NUMBERS))
        numbers = [number for number in NUMBERS if least <= number <= most] or [least]
        return self.one_of({"boolean": (True, False), "integer": numbers}[schema["type"]])


def _groups(values: Values) -> list:
    return values.some_of(names(values.now.groups))


def _sets(values: Values) -> list:
    return values.some_of(names(values.now.group_sets))


def _networks(values: Values) -> list:
    return values.some_of(names(values.now.networks))


def _storage(values: Values) -> str:
    return values.one_of((values.volume(), values.volume(), f"{values.node()}:/VMs"))


DRAWN: dict[str, Callable[[Values], object]] = {
    **dict.fromkeys(("node", "to"), Values.node),
    **dict.fromkeys(("groups", "add_groups", "remove_groups"), _groups),
    **dict.fromkeys(("providers", "add_providers", "remove_providers"), _sets),
    **dict.fromkeys(("order", "exclude"), _networks),
    **dict.fromkeys(("parent", "into"), Values.free_vhd),
    **dict.fromkeys(("parents", "attach"), lambda values: [values.free_vhd()]),
    **dict.fromkeys(("path", "iso"), Values.any_vhd),
    **dict.fromkeys(("storage", "moveStorage.to"), _storage),
    **dict.fromkeys(("createVhd.path", "importVhd.path"), Values.new_vhd),
    **dict.fromkeys(("convertVhd.to", "copyVhd.to", "moveVhd.to"), Values.new_vhd),
    "nodes": Values.nodes,
    "addCluster.nodes": lambda values: values.some_of(names(values.now.installations, "node")),
    "volume": Values.volume,
    "disk": Values.disk_id,
    "disk_resource": lambda values: values.one_of(names(values.now.disks)),
    "folder": Values.new_folder,
    "witness": Values.witness,
    "file": lambda values: str(values.one_of(sorted(values.folder.glob("exports/**/*.vhd")))),
    "switch": lambda values: values.one_of(["", *names(values.now.switches)]),
    "adapters": lambda values: [{"name": "first"}, {"name": "second", "switch": "external"}],
    "net_adapter": lambda values: values.one_of(["", *names(values.now.networks)]),
    "sites": lambda values: {node: values.one_of(("east", "west")) for node in values.nodes()},
    "setGroup.settings": lambda values: values.settings(GROUP_SETTINGS, "PreferredOwners"),
    "setResource.settings": lambda values: values.settings(RESOURCE_SETTINGS, "PossibleOwners"),
}
"""By a field's name, or by its operation and its name."""


def value_of(values: Values, operation: str, field: str, schema: dict) -> object:
    if draw := DRAWN.get(f"{operation}.{field}") or DRAWN.get(field):
        return draw(values)
    if field in CONSTANTS:
        return values.one_of(CONSTANTS[field])
    return values.from_schema(schema)
