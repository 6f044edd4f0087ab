"""Runs, breaks, checks and measures clusters on one machine.

Start at `__main__.py`, which adds the lab's commands to those of `cli`.

* Running: `topology/` parses the description of a lab, such as those in `topologies/`. `deploy/`
  starts it with `process/` on the networks of `net/`, `containers/` does so in Docker, and `hosts/`
  across machines. `console_host/` serves its console. `oci/` makes a VM's disk from a
  container image, and `cache/` keeps a test's lab between runs.
* Breaking: `faults/` breaks a running lab, and `incidents/` has known failures as scripts.
* Using: `verify/` checks a cluster, and `bench/` measures it.
* Shared: `commands/` is the command line, and `report/` draws HTML pages. All use `common/`.

The modules in this folder are entry points. Only they may import `windows`.
"""
