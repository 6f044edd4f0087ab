"""HTTP API for affinity rules, group sets and sites, against a real core."""

from coordinator.groups.rules.io.api import AffinityRuleData, GroupSetData
from tests.coordinator.io.scripted import ScriptedAgent, check_shape, coordinator


async def test_rules_and_sets_are_created_changed_listed_and_deleted():
    async with coordinator() as bench:
        await bench.form(ScriptedAgent("node1"), personality="2022")
        await bench.post("/vms", name="sql01", memory="1MiB")
        assert (await bench.call("PUT", "/sites", json={"sites": {"node1": "east"}}))[0] == 200

        status, rule = await bench.post(
            "/affinity-rules", name="Apart", type="DifferentFaultDomain", groups=["SQL01"]
        )
        _, changed = await bench.call("PATCH", "/affinity-rules/apart", json={"soft": True})
        await bench.post("/group-sets", name="db", groups=["sql01"], startup_setting="Online")
        _, web = await bench.post("/group-sets", name="web", providers=["DB"])
        invalid, problem = await bench.post("/group-sets", name="x", startup_setting="Soon")

        assert (status, rule["type"], rule["groups"]) == (201, "DifferentFaultDomain", ["sql01"])
        assert await bench.get("/affinity-rules") == [changed] == [rule | {"soft": True}]
        check_shape(AffinityRuleData, changed)
        check_shape(list[GroupSetData], await bench.get("/group-sets"))
        assert (web["providers"], web["startup_delay"]) == (["db"], 20)
        assert invalid == 422
        assert "Delay or Online" in problem["error"]["message"]
        assert await bench.call("DELETE", "/group-sets/web") == (200, {"name": "web"})
        assert (await bench.call("GET", "/group-sets/web"))[0] == 404
        assert await bench.get("/sites") == {"sites": {"node1": "east"}}
