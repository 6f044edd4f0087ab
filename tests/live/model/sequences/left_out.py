"""The commands that have no result in `results/`, each with the reason."""

CHANGES_NOTHING = """
    status, why, estimate, migrations, events, calls, list, logs, token, inventory, schema, doctor,
    completion, complete-line, check, compare, fault list, vm list, vm show, vhd list, vhd show,
    checkpoint list, cluster show, cluster get, cluster list, node list, node show, quorum show,
    group list, group show, group refresh, resource list, resource show, affinity list,
    group-set list, disk list, disk show, csv list, csv show, csv check, job list, network list,
    network show, network probe, switch list, incident list, incident show, trace show,
    topology list, topology show, topology processors, topology collector, image show,
    cache list
"""

REASONS = {
    "It changes nothing.": CHANGES_NOTHING,
    "It writes only files of this machine.": """
        record, trace record, trace import, topology compose, topology import, secret create,
        image build, image convert, cluster backup, hosts init, hosts backup, cache clear
    """,
    "It runs labs or simulations of its own.": """
        demo, play, chaos, bench, experiment, rehearse, whatif, cache restore, cache store
    """,
    "It is a session or a client, whose effect is that of the commands in it.": """
        batch, shell, console, sconfig, client, vm ssh, vm console
    """,
    "It begins or ends the lab or the cluster in which the steps are taken.": """
        up, down, topology form, cluster create, cluster remove, cluster restore, hosts start,
        hosts stop, hosts replace, hosts restore
    """,
    "It is an alias, or another spelling of a fault that has a result.": """
        fault add
    """,
    "It needs another command to be running, and steps do not overlap.": "fault arm, job cancel",
    "Its result is a failure, whose handling the command does not wait for.": """
        group fail, resource fail
    """,
    "It overrides a safeguard after several failures, and a sequence has one at a time.": """
        quorum force, disk force, disk clear-reservation, node clear
    """,
    "It needs a lab of several releases, or one that has no volumes yet.": """
        cluster upgrade, node upgrade, vm upgrade, csv enable
    """,
    "It needs a node with a clock of its own, and changes nothing that a read shows.": """
        fault clock
    """,
    "Its result is a stored setting, which the checker's model compares in `requests/`.": """
        vm add-adapter, vm set-adapter, vm remove-adapter, vm insert, vm eject, vm remove-drive,
        checkpoint rename, resource set, resource rename, disk rename, node rate,
        network rename, switch create, switch set, switch rename, switch remove,
        affinity create, affinity set, affinity delete, group-set create, group-set set,
        group-set delete
    """,
    "It takes many seconds, and leaves only its report.": "validate",
    "Its result is in the bytes of a file, which the model test of files reads.": """
        vhd compact, vhd merge, vhd set-parent, iso put
    """,
}

LEFT_OUT = {
    " ".join(command.split()): reason
    for reason, commands in REASONS.items()
    for command in commands.split(",")
}
