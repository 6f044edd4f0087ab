param($Node = "node2")
Suspend-ClusterNode $Node -Drain -Wait -ErrorAction Stop
