"""A lab that runs in Docker containers, on the fabric of `lab.net.compose`.

Start with `compose_file`, which generates the compose file with the help of `stores` and `wires`.
`complete_file` adds the console and the supervisors, and `compose_yaml` writes it.
`image` builds the image.
`interfaces` applies a container's links, and delays packets on a `detour` through the `link_relay`.
`temporary_lab` starts a lab for one run, and `remote` does a run in it or in the user's lab.
`edited_topology` carries an edit of the topology file into the lab.

In the lab of `docker compose up`, `console_service` and `bootstrap` form the cluster, and
`lab.deploy.shared_folder` explains how faults get in. `readiness` decides when `up --wait` returns,
and `topology_check` whether it fails. `vm_proxy` lets other containers reach a VM. `demo` is
`make compose-demo`; `make compose-test` is in tests/compose/.
`saver_service` and `stop_order` save the VMs when the lab stops.
`folder_owner` is the entry point of compose/run.yaml, which runs a single command.
"""
