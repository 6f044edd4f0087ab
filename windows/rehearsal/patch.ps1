Suspend-ClusterNode node2 -Drain -Wait
Restart-Computer node2 -Force -Wait -Timeout 900 -ErrorAction Stop
Resume-ClusterNode node2 -ErrorAction Stop
