"""The check that a run did what its case says.

There are three answers besides yes:

* The run measured something else. It then fails, as on a wrong network.
* Its operation failed under a fault, or a guest restarted. The run keeps its figures, which are
  held apart from those of other outcomes (`runs.by_outcome`).
* A setting had nothing to act on. The figures are those of the case, and `no_effect` says why.

What cannot be set up is refused before the run, and a fault verifies its own effect.
"""

import math
from collections.abc import Iterator, Sequence

from coordinator.migration.io.forecast_schemas import EstimateBody
from coordinator.migration.link_estimate import STRIPE_BYTES
from lab.bench.experiment import actions
from lab.bench.experiment.case import Case
from lab.bench.experiment.cluster_settings import WHOLE_DISK
from lab.bench.experiment.runs import Run
from lab.common.errors import LabError
from protocol.api.attempts import Attempt
from protocol.names import Step
from protocol.units import exact_size, format_rate, plural
from protocol.workload import parse_workload, rate_bytes_per_s

Unused = tuple[str, str]
"""A setting, and why it did not take effect."""

WRITE_RATE_SHARE_MIN = 0.8
WRITE_RATE_SLACK_BYTES_PER_S = 64 << 10
"""A slow guest writes too few pages in a short migration for an exact rate."""

BEFORE_MOVE_S = 2.0
"""About how long a guest has written to its disk when the action begins."""

_PROPERTY_BY_OPTION = {
    "compress": "MigrationCompression",
    "level": "MigrationCompressionLevel",
    "delta": "MigrationDeltaCache",
    "reuse": "MigrationKeptPages",
    "streams": "MigrationStreams",
    "downtime": "MigrationDowntime",
}


def checked(case: Case, run: Run, records: Sequence[Attempt], networks: Sequence[str]) -> Run:
    """Return the run's row. Raises LabError if a migration took a wrong network without a fault.

    `records` are its committed migrations, and `networks` those that they could take, best first.
    """
    no_effect = unused_options(case, records)
    no_effect |= _unused_networks(case, records, networks)
    no_effect |= _unused_conditions(case, run, records)
    no_effect |= {key: why for key, why in _unused_sizes(case, run) if key in case.levels}
    no_effect |= missed_write_rate(case, run.get("guest_bytes_per_s"), records)
    row = {"outcome": "completed", "reason": "", **run, "no_effect": no_effect}
    if records:
        row["stopped_at_limit"] = any(record.get("stopped_at_limit") for record in records)
    return row


def unused_options(case: Case, records: Sequence[Attempt]) -> dict[str, str]:
    """Return why each option that the case states, or its property, did not take effect."""
    # If a node died, the record lacks what that node had yet to report.
    is_partial = any(each["blackout_s"] is None or each.get("memory_lost") for each in records)
    if is_partial or not records:
        return {}
    stated = {"policy", "verify", *case.options, *case.settings.properties}
    unused = [
        *_unused_policy(case, records),
        *_unused_encodings(records),
        *_unused_limits(case, records),
    ]
    return {
        setting: why
        for option, why in unused
        for setting in (option, _PROPERTY_BY_OPTION.get(option, option))
        if setting in stated
    }


def missed_write_rate(
    case: Case, bytes_per_s: float | None, records: Sequence[Attempt]
) -> dict[str, str]:
    """Say so if the guest wrote much more slowly than its workload asks, without a throttle."""
    if bytes_per_s is None or _was_throttled(records):
        return {}
    parts = parse_workload(case.workload).parts
    wanted = sum(rate_bytes_per_s(part) for part in parts if part.name != "service")
    if bytes_per_s + WRITE_RATE_SLACK_BYTES_PER_S >= WRITE_RATE_SHARE_MIN * wanted:
        return {}
    share = f"{100 * WRITE_RATE_SHARE_MIN:.0f} %"
    return {"workload": f"the guest wrote at less than {share} of its rate (see guest_bytes_per_s)"}


def _was_throttled(records: Sequence[Attempt]) -> bool:
    return any(row["throttle"] for record in records for row in record["rounds"])


def unused_in_forecast(case: Case) -> dict[str, str]:
    stated = [*case.options, *(["verify"] if case.verify != "off" else [])]
    ignored = [key for key in stated if key == "verify" or key not in EstimateBody.model_fields]
    return dict.fromkeys(ignored, "a forecast ignores it")


def _policy_name(case: Case) -> str:
    return case.policy.partition(":")[0]


def _unused_policy(case: Case, records: Sequence[Attempt]) -> Iterator[Unused]:
    policy = _policy_name(case)
    if policy == "post-copy" and not any(Step.PULL.value in each["steps"] for each in records):
        yield "policy", "no page was left for post-copy"
    if policy == "auto-converge" and not _was_throttled(records):
        yield "policy", "the guest never had to be throttled"
    if policy == "clark":
        yield "downtime", "the policy clark has no downtime target"
    elif any(record.get("missed_downtime") for record in records):
        yield "downtime", "the blackout was longer"
    if case.workload == "idle":
        yield "clear_dirty", "an idle guest dirties no page"
    if case.verify != "off" and any(record["verified"] is None for record in records):
        yield "verify", "the memory was not compared"


def _unused_encodings(records: Sequence[Attempt]) -> Iterator[Unused]:
    transfer_options = records[0]["transfer_options"]
    rounds = [row for record in records for row in record["rounds"]]
    if transfer_options["compress"] != "off" and not any(row["compressed_pages"] for row in rounds):
        yield "compress", "no page was sent compressed"
    if transfer_options["compress"] != "zstd":
        yield "level", "it applies only to the compression zstd"
    if transfer_options["delta_bytes"] and not any(row["delta_pages"] for row in rounds):
        yield "delta", "no page was sent as a delta"
    if transfer_options["reuse"] and not any(row["cached_pages"] for row in rounds):
        yield "reuse", "no page came from the target's cache"


def _unused_limits(case: Case, records: Sequence[Attempt]) -> Iterator[Unused]:
    transfer_options = records[0]["transfer_options"]
    if transfer_options["streams"] > (most := math.ceil(case.used_bytes / STRIPE_BYTES)):
        yield "streams", f"{exact_size(case.used_bytes)} occupy only {plural(most, 'stream')}"
    if transfer_options["stripe"] and transfer_options["streams"] == 1:
        yield "stripe", "there was only one stream"
    if 0 < (limit := transfer_options["rate_bytes_per_s"]) < (case.request.rate or math.inf):
        yield "rate", f"the cluster limits a migration to {format_rate(limit)}"


def _unused_networks(
    case: Case, records: Sequence[Attempt], networks: Sequence[str]
) -> Iterator[Unused]:
    if case.request.stripe and len(networks) == 1:
        yield "stripe", "the nodes share only one network for migrations"
    conditions = case.conditions
    on_network = {
        "link": case.link_bytes_per_s,
        "link_delay": conditions.link_delay,
        "link_loss": conditions.link_loss,
        "migration_network": conditions.migration_network,
        "competing_traffic": conditions.competing_traffic,
    }
    taken = {record["network"] for record in records}
    taken |= {row["resumed_over"] for record in records for row in record["rounds"]}
    others = sorted(name for name in taken if name and name != networks[0])
    if others and any(on_network.values()):
        detour = f"migration used the network {others[0]} instead of {networks[0]}"
        if not case.settings.action.fault:
            raise LabError(f"The {detour}.")
        yield from ((setting, f"the {detour}") for setting, value in on_network.items() if value)


def _unused_sizes(case: Case, run: Run) -> Iterator[Unused]:
    """Yield the sizes that no byte of the operation depends on, which matters only for factors."""
    settings = case.settings
    operation = settings.action.operation
    if settings.action.fault or operation == actions.NONE:
        return
    if operation in (actions.STORAGE_MOVE, actions.VOLUME_MOVE):
        if not settings.checkpoints:  # which have the memory in a file
            for key in ("memory", "memory_in_use", "fill"):
                yield key, f"a {operation} copies no memory"
    elif case.conditions.memory_in_use:
        yield "memory", "only memory_in_use is copied"
    elif case.fill == "zero" and case.workload == "idle":
        yield "memory", "an idle guest with fill: zero uses no memory"
    if operation != actions.STORAGE_MOVE:
        for key in ("disk", "disk_in_use") if settings.disk else ():
            yield key, f"a {operation} copies no disk, however large"
        return
    written_bytes = (run.get("disk_bytes_per_s") or 0) * (run.get("total_s", 0) + BEFORE_MOVE_S)
    if settings.disk_in_use != WHOLE_DISK and written_bytes < settings.disk:
        yield "disk", "a storage move copies only what has been written: set disk_in_use: all"


def _unused_conditions(case: Case, run: Run, records: Sequence[Attempt]) -> Iterator[Unused]:
    settings = case.settings
    action = settings.action
    if case.conditions.competing_network and not case.conditions.competing_traffic:
        yield "competing_network", "there was no competing_traffic"
    if run.get("competing_share") == 0:
        yield "competing_traffic", "none of it arrived during the copy"
    if action.operation == actions.DRAIN and len(records) < settings.vms:
        yield "action", f"the drain moved {len(records)} of {plural(settings.vms, 'VM')} live"
    lasts = action.fault or action.operation == actions.NONE
    if settings.duration and not lasts and case.workload == "idle":
        yield "duration", "an idle guest is not watched"
