"""One run of a case: set up its conditions, act or ask for a forecast, and return its row."""

import contextlib
import math
from collections.abc import AsyncIterator
from dataclasses import replace

from pydantic import TypeAdapter

from cli.errors import CliError
from coordinator.migration.io.forecast_schemas import EstimateBody
from lab.bench.experiment import actions, effects, machine_load, theory
from lab.bench.experiment.arranging import arranged, read_inventory
from lab.bench.experiment.case import Case
from lab.bench.experiment.conditions import Unsupported
from lab.bench.experiment.host_load import loaded_nodes
from lab.bench.experiment.links import changed_links, client_path, network_faults
from lab.bench.experiment.performing import create_faults, perform
from lab.bench.experiment.placement import changed_properties, choose_place
from lab.bench.experiment.runs import Run
from lab.bench.experiment.testbed import Testbed
from lab.bench.experiment.traffic import Arrival, competing_traffic, delivered_share
from lab.bench.experiment.watching import watching
from lab.common.errors import LabError
from lab.deploy.cluster import Cluster
from lab.faults.active import ActiveFaults
from lab.faults.wires.faults import check_has_links
from lab.process.procfs import cpu_times
from lab.topology.marked_yaml import did_you_mean
from protocol.api.attempts import Attempt
from protocol.io.clock import boottime
from protocol.links import NetworkLinks
from protocol.migration_times import preparation_s
from protocol.units import exact_bit_rate

_LINKS = TypeAdapter(NetworkLinks)


async def check(testbed: Testbed, case: Case) -> None:
    """Raise Unsupported if a user's lab cannot have the case, or could suffer. Change nothing."""
    cluster = await testbed.start()
    lab = cluster.lab
    settings = case.settings
    changes_links = case.changes_links or settings.networks
    if not lab.nodes and (settings.action.fault or settings.clients or changes_links):
        raise Unsupported("faults, clients and links need a lab on this machine: omit --api")
    if settings.action.fault and (await ActiveFaults(lab).current()).faults:
        raise Unsupported(f"lab {lab.name!r} has faults: end them with hvlab fault heal --all")
    inventory = await read_inventory(cluster.api)
    place = choose_place(case, inventory)
    changed_properties(case, inventory)
    try:
        if case.changes_links:
            check_has_links(lab)
        for change in network_faults(lab, place.source, case, await _read_links(cluster)):
            change.check()
        for fault in create_faults(lab, case, place, [testbed.vm]):
            await fault.check()
    except CliError:  # a failure of the API is no limit of this lab
        raise
    except LabError as error:
        raise Unsupported(str(error)) from error


async def _read_links(cluster: Cluster) -> dict[str, NetworkLinks]:
    rows = await cluster.api.get("/networks")
    return {row["name"]: _LINKS.validate_python(row.get("links") or {}) for row in rows}


async def measure(testbed: Testbed, case: Case) -> Run:
    """Act on new VMs, and delete them. Raises Unsupported, or the error of a failed run."""
    links = await _read_links(await testbed.start())
    async with arranged(testbed, case):
        tracker = await testbed.dirty_tracker()
        act = _measure_migration if case.settings.is_one_migration else _measure_action
        return await act(testbed, case, links) | {"dirty_tracker": tracker}


async def _measure_action(testbed: Testbed, case: Case, links: dict[str, NetworkLinks]) -> Run:
    free_before = await machine_load.free_processors()
    await testbed.prepare(case)
    async with _conditions(testbed, case, links) as (networks, _):
        before = cpu_times()
        run, records = await perform(testbed, case)
        stolen_share = cpu_times().stolen_since(before)
    await testbed.clear()
    free = min(free_before, await machine_load.free_processors())
    is_busy = machine_load.is_busy(free) or stolen_share > machine_load.STOLEN_SHARE_MAX
    run |= {"machine_busy": is_busy, "stolen_share": stolen_share}
    if records:
        run["wire_bytes"] = sum(record["wire_bytes"] for record in records)
        blackouts_s = (record["blackout_s"] for record in records)
        run["blackout_s"] = max(filter(None, blackouts_s), default=None)
    if len(records) == case.settings.vms and not case.settings.action.fault:
        run.setdefault("outage_s", run["blackout_s"])
        # A rate limit applies to each migration, and an unknown number of them overlap.
        is_limited = records[0]["transfer_options"]["rate_bytes_per_s"]
        rate = None if is_limited else _available_rate(case, records[0], links)
        if copy_s := theory.expected_copy_s(case, rate):
            run["theory_s"] = len(records) * copy_s
        sent_bytes_per_s = run["wire_bytes"] / run["total_s"]
        run["bottleneck"] = theory.bottleneck(sent_bytes_per_s, rate, is_short_of_cpu=False)
    if case.settings.action == actions.Action(actions.STORAGE_MOVE):
        rate = await _storage_rate(testbed, case, links)
        if move_s := theory.expected_storage_move_s(case, rate):
            run["theory_s"] = move_s
    return effects.checked(case, run, records, networks)


async def _storage_rate(
    testbed: Testbed, case: Case, links: dict[str, NetworkLinks]
) -> float | None:
    """Return the payload rate to the SAN, if one plain network of a new lab leads there."""
    lab = (await testbed.start()).lab
    if not testbed.is_own or len(lab.san.addresses) != 1:
        return None
    (network,) = lab.san.addresses
    if links[network].classes or testbed.topology.networks[network].duplex == "half":
        return None
    return theory.available_rate(case, network, links[network], streams=1)


async def _measure_migration(testbed: Testbed, case: Case, links: dict[str, NetworkLinks]) -> Run:
    free_before = await machine_load.free_processors()
    await testbed.prepare(case)
    if case.options.get("reuse"):
        await testbed.move(case)  # leaves an image on the next target
    async with (
        _conditions(testbed, case, links) as (networks, arrivals),
        watching(testbed, case) as watch,
    ):
        began_s = boottime()
        idle_processors = machine_load.watch_idle_processors()
        record, run = await testbed.move(case)
        free_during = idle_processors()
    await testbed.clear()
    free = min(free_before, await machine_load.free_processors())
    is_busy = machine_load.is_busy(free) or run.stolen_share > machine_load.STOLEN_SHARE_MAX
    rate = _available_rate(case, record, links)
    rounds_s = sum(row["seconds"] for row in run.rounds) or math.inf
    is_short_of_cpu = record["machine_limit"] is not None or machine_load.was_short_of_cpu(
        sender_share=sum(row["cpu_s"] for row in run.rounds) / rounds_s,
        free_around=free,
        free_during=free_during,
        is_local=bool((await testbed.start()).lab.nodes),
        may_pace=case.policy != "2008r2",
    )
    competing_share = None
    if offered := case.conditions.competing_traffic:
        copy_began_s = began_s + (preparation_s(record) or 0.0)
        competing_share = delivered_share(arrivals, offered, copy_began_s, run.copy_s)
    times = ("prepare_s", "copy_s", "blackout_s", "lost_work_s", "gap_s")
    results = {
        "operation_outcome": record["outcome"],
        "restarts": 0,  # or the move would have raised
        **{name: getattr(run, name) for name in ("reason", *times, "wire_bytes", "verified")},
        "total_s": run.whole_s,
        "transfer_s": run.total_s,
        "cpu_s": run.cpu_s if testbed.is_own else None,
        "rounds": len(run.rounds),
        "pages": sum(row["pages"] - row["cached_pages"] for row in run.rounds),
        "guest_bytes_per_s": run.guest_bytes_per_s,
        "competing_share": competing_share,
        "theory_s": theory.expected_copy_s(case, rate),
        "bottleneck": theory.bottleneck(
            run.wire_bytes / rounds_s, rate, is_short_of_cpu=is_short_of_cpu
        ),
        "machine_busy": is_busy,
        "stolen_share": run.stolen_share,
        "each_round": run.rounds,
        **({"outage_s": run.blackout_s, **watch.results} if case.cluster else {}),
    }
    return effects.checked(case, results, [record], networks)


def _available_rate(case: Case, record: Attempt, links: dict[str, NetworkLinks]) -> float | None:
    network = record["network"] or ""
    transfer_options = record["transfer_options"]
    rate = theory.available_rate(case, network, links[network], transfer_options["streams"])
    return rate and min(rate, transfer_options["rate_bytes_per_s"] or math.inf)


@contextlib.asynccontextmanager
async def _conditions(
    testbed: Testbed, case: Case, links: dict[str, NetworkLinks]
) -> AsyncIterator[tuple[list[str], list[Arrival]]]:
    """Yield the usable migration networks, best first, and the competing traffic's arrivals."""
    cluster = await testbed.start()
    lab = cluster.lab
    wanted = case.conditions
    source, target = await testbed.ends()
    for name in (wanted.migration_network, wanted.competing_network):
        if name and name not in links:
            raise Unsupported(f"the lab has no network {name!r}: {did_you_mean(name, links)}")
    async with contextlib.AsyncExitStack() as undo:
        if wanted.migration_network and testbed.is_own:
            await undo.enter_async_context(_preferring(cluster, wanted.migration_network))
        usable = await _usable_networks(cluster, source, target)
        network = usable[0]
        if wanted.migration_network not in ("", network):
            raise Unsupported(
                f"the lab migrates over {network}, not over {wanted.migration_network}: change its "
                "migration networks, or omit migration_network"
            )
        competing = wanted.competing_network or network
        changed = sorted({competing, *(usable if case.request.stripe else [network])})
        added = _beyond_stated_rate(case, network, links[network].default.rate_bytes_per_s)
        others = [] if testbed.is_own else network_faults(lab, source, case, links)
        await undo.enter_async_context(
            changed_links(
                lab, source, changed, added, spares_others=not testbed.is_own, others=others
            )
        )
        arrivals: list[Arrival] = []
        if wanted.competing_traffic:
            path = client_path(lab, competing, source, target)
            arrivals = undo.enter_context(competing_traffic(path, wanted.competing_traffic))
        if wanted.has_load:
            loads = {source: wanted.source_load or 0, target: wanted.target_load or 0}
            undo.enter_context(loaded_nodes(lab, loads))
        yield usable, arrivals


@contextlib.asynccontextmanager
async def _preferring(cluster: Cluster, network: str) -> AsyncIterator[None]:
    """Make a network the first choice. After an error the lab is stopped, and needs no undoing."""
    before = await cluster.api.get("/migration-networks")
    await cluster.api.put("/migration-networks", {"order": [network]})
    yield
    settings = {key: before[key] for key in ("order", "exclude", "fallback")}
    await cluster.api.put("/migration-networks", settings)


async def _usable_networks(cluster: Cluster, source: str, target: str) -> list[str]:
    """Return the networks that a migration between two nodes tries, in order."""
    ends = [node for node in await cluster.api.nodes() if node["name"] in (source, target)]
    order = (await cluster.api.get("/migration-networks"))["effective"]
    usable = [name for name in order if all(name in node["addresses"] for node in ends)]
    if not usable:
        raise LabError(f"{source} and {target} share no network for migrations.")
    return usable


def _beyond_stated_rate(case: Case, network: str, stated_bytes_per_s: int) -> Case:
    """Return the case without its link's rate if the network has that rate already."""
    if 0 < stated_bytes_per_s < case.link_bytes_per_s:
        raise Unsupported(
            f"the lab's network {network} has {exact_bit_rate(stated_bytes_per_s)}, and cannot "
            f"get {exact_bit_rate(case.link_bytes_per_s)}: choose a slower link, or another lab"
        )
    is_stated = stated_bytes_per_s == case.link_bytes_per_s
    return replace(case, link_bytes_per_s=0) if is_stated else case


async def predict(testbed: Testbed, case: Case) -> Run:
    cluster = await testbed.prepare(case)
    body = {key: value for key, value in case.options.items() if key in EstimateBody.model_fields}
    if case.rate_bytes_per_s:
        body["rate"] = f"{case.rate_bytes_per_s}B/s"
    body |= {"policy": case.policy, "to": testbed.nodes[1]}
    (forecast,) = (await cluster.api.post(f"/vms/{testbed.vm}/estimate", body))["policies"]
    await testbed.clear()
    likely = {name: forecast[name]["likely"] for name in ("total_s", "blackout_s")}
    likely["copy_s"] = forecast.get("copy_s")
    counts = {name: round(forecast[name]["likely"]) for name in ("rounds", "wire_bytes")}
    tracker = await testbed.dirty_tracker()
    return {
        "outcome": "predicted",
        "reason": forecast["reason"],
        **likely,
        **counts,
        "dirty_tracker": tracker,
        "no_effect": effects.unused_in_forecast(case),
    }
