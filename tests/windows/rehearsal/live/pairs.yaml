# Each pair has a flawed and a mended script, the case that tells them apart, and the flawed one's
# finding. `topology` adds keys to lab.yaml.

sleep-instead-of-waiting:
  case: migration-crawls@Suspend-ClusterNode
  finding: [false-success, 1]
  flawed: |
    Suspend-ClusterNode node2 -Drain
    Start-Sleep 120
    if ((Get-ClusterNode node2).DrainStatus -eq 'Completed') { (Get-ClusterGroup vm1).Priority = 3000 }
  mended: |
    Suspend-ClusterNode node2 -Drain
    while ((Get-ClusterNode node2).DrainStatus -eq 'InProgress') { Start-Sleep 120 }
    if ((Get-ClusterNode node2).DrainStatus -ne 'Completed') { throw 'the drain failed' }
    (Get-ClusterGroup vm1).Priority = 3000

restart-without-a-timeout:
  case: stays-down@Restart-Computer
  finding: [hang, 1]
  flawed: Restart-Computer node3 -Force -Wait
  mended: Restart-Computer node3 -Force -Wait -Timeout 300 -ErrorAction Stop

shut-down-the-last-spare-vote:
  topology:
    personality: 2008r2
    vms: {vm1: {memory: 32MiB, node: node1}}
  case: node-down@node3
  finding: [outage, 1]
  flawed: Stop-Computer node2 -Force
  mended: |
    if (Get-ClusterNode | Where-Object State -ne Up) { throw 'a node is not up' }
    Stop-Computer node2 -Force

move-to-a-fixed-node:
  case: node-paused@node3
  finding: [false-success, 1]
  # On Windows, an error of the last statement leaves the exit code at 0.
  flawed: Move-ClusterVirtualMachineRole vm1 -Node node3
  mended: |
    $target = Get-ClusterNode node3, node1 | Where-Object State -eq Up | Sort-Object Name | Select-Object -Last 1
    Move-ClusterVirtualMachineRole vm1 -Node $target.Name -ErrorAction Stop

fall-back-to-turning-off:
  case: target-dies@Move-ClusterVirtualMachineRole
  finding: [outage, 2]
  flawed: |
    try { Move-ClusterVirtualMachineRole vm1 -Node node3 -ErrorAction Stop }
    catch { Stop-VM vm1 -ComputerName node2 -TurnOff -Force }
  mended: Move-ClusterVirtualMachineRole vm1 -Node node3 -ErrorAction Stop

stop-without-finally:
  case: call-fails@Set-VMProcessor
  finding: [outage, 1]
  flawed: |
    Stop-VM vm1 -ComputerName node2 -Force
    Set-VMProcessor vm1 -ComputerName node2 -Count 2 -ErrorAction Stop
    Start-VM vm1 -ComputerName node2
  mended: |
    Stop-VM vm1 -ComputerName node2 -Force
    try { Set-VMProcessor vm1 -ComputerName node2 -Count 2 -ErrorAction Stop }
    finally { Start-VM vm1 -ComputerName node2 }

remove-the-old-checkpoint-first:
  topology:
    san: {luns: [{name: data, size: 512MiB, use: volume}]}
    vms: {vm1: {memory: 8MiB, node: node1, disk: 8MiB, checkpoints: [old]}}
  case: call-fails@Checkpoint-VM
  finding: [data-loss, 1]
  flawed: |
    Remove-VMSnapshot vm1 -Name old -Confirm:$false
    Checkpoint-VM vm1 -ErrorAction Stop
  mended: |
    Checkpoint-VM vm1 -ErrorAction Stop
    Remove-VMSnapshot vm1 -Name old -Confirm:$false

assume-that-a-failed-call-did-nothing:
  case: reply-lost@Suspend-ClusterNode
  finding: [left-changed, 1]
  flawed: |
    Suspend-ClusterNode node3 -ErrorAction Stop
    try { 'patching' } finally { Resume-ClusterNode node3 }
  mended: |
    try { Suspend-ClusterNode node3 -ErrorAction Stop; 'patching' }
    finally { Resume-ClusterNode node3 }

keep-the-original-value-in-a-variable:
  case: interrupted@.Priority
  finding: [false-success, 3]
  flawed: |
    $group = Get-ClusterGroup vm1
    $original = $group.Priority
    $group.Priority = 3000
    $group.Priority = $original
  mended: |
    $group = Get-ClusterGroup vm1
    if (-not (Test-Path C:\priority.txt)) { Set-Content C:\priority.txt $group.Priority }
    $group.Priority = 3000
    $group.Priority = [int](Get-Content C:\priority.txt)
    Remove-Item C:\priority.txt

take-a-failed-read-for-an-empty-node:
  topology: {personality: 2008r2}
  case: read-fails@Get-VM
  finding: [outage, 1]
  flawed: |
    if (-not (Get-VM -ComputerName node2)) { Stop-Computer node2 -Force }
    Suspend-ClusterNode node3 -ErrorAction Stop
  mended: |
    if (-not (Get-VM -ComputerName node2 -ErrorAction Stop)) { Stop-Computer node2 -Force }
    Suspend-ClusterNode node3 -ErrorAction Stop

play-that-ignores-errors:
  is_play: true
  topology:
    nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}}
  case: migration-fails@Suspend-ClusterNode
  finding: [false-success, 1]
  flawed: |
    - hosts: node2
      gather_facts: false
      tasks:
        - ansible.builtin.raw: Suspend-ClusterNode -Drain -Wait -ErrorAction Stop
          ignore_errors: true
  mended: |
    - hosts: node2
      gather_facts: false
      tasks:
        - ansible.builtin.raw: try { Suspend-ClusterNode -Drain -Wait -ErrorAction Stop } catch { Resume-ClusterNode; throw }
