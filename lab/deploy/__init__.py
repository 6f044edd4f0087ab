"""Start a lab's processes and form its cluster.

Start reading at `form_cluster.bring_up`. `supervisor` starts, kills and restarts processes;
`launch` builds their command lines and starts them in order; `reaper` stops orphaned labs.
`provisioning` has the steps that give the running programs the topology's cluster.
"""
