"""What the tests of checked labs share."""

TOPOLOGY = """
name: checked
relay: true
timing: {delay: 500ms}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes:
  node1: {switches: [external], kept: 64MiB}
  node2: {switches: [external], kept: 64MiB}
  node3: {switches: [external], kept: 64MiB}
san:
  networks: [lan]
  luns: [{name: d1, size: 256MiB, use: volume}, {name: d2, size: 64MiB, use: volume}]
"""
LEDGER = {"disk": "8MiB", "workload": "ledger:rate=100/s"}


async def works(lab, vm, steps=100):
    await lab.expect(lambda now: now.vms[vm].state == "Online" and now.vms[vm].steps)
    before = (await lab.vm(vm)).steps
    await lab.expect(lambda now: now.vms[vm].steps > before + steps)
