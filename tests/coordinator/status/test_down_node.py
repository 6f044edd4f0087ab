"""One state never shows a VM as Online on a node that is Down."""

from tests.coordinator.driver import formed, with_vm


def test_vm_is_not_online_on_a_node_that_is_down():
    world = with_vm(formed())
    execute = world.execute
    seen = set()

    def look_and_execute(actions):
        vm = world.vm("sql01")
        [group] = world.core.snapshot().status["groups"]
        node_state = world.node(vm["node"])["state"]
        seen.update((node_state, state) for state in (vm["state"], group["state"]))
        execute(actions)

    world.execute = look_and_execute
    world.die("a")
    world.after(10)

    assert ("Down", "Unknown") in seen
    assert ("Down", "Online") not in seen
    assert world.vm("sql01")["state"] == "Online"
