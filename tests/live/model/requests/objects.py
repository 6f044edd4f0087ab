"""The objects that a request can name, as the API lists them now."""

import asyncio
import contextlib
from dataclasses import dataclass, fields
from typing import Self

from cli.errors import RequestRefused
from cli.io.client import Client
from cli.paths import path


@dataclass(frozen=True)
class Objects:
    """Each field has the rows of the path of its name."""

    vms: list
    nodes: list
    networks: list
    volumes: list
    disks: list
    vhds: list
    groups: list
    switches: list
    affinity_rules: list
    group_sets: list
    attempts: list
    jobs: list
    validations: list
    installations: list

    @classmethod
    async def read(cls, api: Client) -> Self:
        paths = [f"/{field.name.replace('_', '-')}" for field in fields(cls)]
        return cls(*await asyncio.gather(*(rows_or_none(api, each) for each in paths)))

    def vm(self, name: str) -> dict:
        return next((vm for vm in self.vms if vm["name"] == name), {})

    @property
    def is_busy(self) -> bool:
        """Whether a move or a job has not ended, or a guest is starting or stopping."""
        return bool(self.jobs) or any(
            vm["attempt"] or vm["checkpoint_job"] or vm["power_state"].endswith("ing") != _runs(vm)
            for vm in self.vms
        )


def _runs(vm: dict) -> bool:
    return vm["power_state"] == "Running"


async def rows_or_none(api: Client, at: str) -> list:
    """A release may lack a feature, and a server in no cluster has few lists."""
    with contextlib.suppress(RequestRefused):
        return await api.get(at)
    return []


async def checkpoints_of(api: Client, vm: str) -> list:
    tree = await rows_or_none(api, path("vms", vm, "checkpoints"))
    return tree["checkpoints"] if tree else []


def names(rows: list, key: str = "name") -> list:
    return [row[key] for row in rows]
