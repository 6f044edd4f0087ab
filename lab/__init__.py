"""Runs, breaks, checks and measures clusters on one machine.

Start at `__main__.py`, which adds the lab's commands to those of `cli`.

* Running: `topology/` parses the description of a lab, such as those in `topologies/`. `deploy/`
  starts it with `process/` on the networks of `net/`, `containers/` does so in Docker, and `hosts/`
  across machines. `winrm/` and `console_host/` give access to it, and `demo/` is a tour.
  `oci/` makes a VM's disk from a container image.
* Breaking: `faults/` breaks a running lab. `scenarios/` plays scripts of faults, such as those in
  `incidents/`, and `chaos/` draws them at random. Both also run in `simulation/`.
* Checking: `rehearsal/` checks a user's script, `whatif/` a cluster's design, and `selftest/` hvlab
  itself. `checker/` judges the records that `recording/` writes.
* Measuring: `experiment/` runs a user's experiments, and `bench/` the benchmarks.
* Shared: `commands/` and `completion/` are the command line, and `report/` draws HTML pages.
  `home.py` keeps the labs' folders, and `cluster.py` drives a running lab. All use `errors.py` and
  `polling.py`.

The other modules in this folder are entry points.
"""
