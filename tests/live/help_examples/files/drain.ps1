param($Node)
Suspend-ClusterNode $Node -Drain -Wait -ErrorAction Stop
Resume-ClusterNode $Node -ErrorAction Stop
