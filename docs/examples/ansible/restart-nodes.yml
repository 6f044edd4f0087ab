# Restart the nodes of a failover cluster one at a time, while their VMs keep running.
- name: Restart cluster nodes
  hosts: all
  serial: 1
  gather_facts: false
  tasks:
    - name: Drain the node
      ansible.windows.win_powershell:
        error_action: stop
        script: |
          Suspend-ClusterNode -Name $env:COMPUTERNAME -Drain -Wait | Out-Null
          $left = Get-ClusterNode -Name $env:COMPUTERNAME | Get-ClusterGroup |
              Where-Object GroupType -eq VirtualMachine
          if ($left) { throw "Still on ${env:COMPUTERNAME}: $($left.Name -join ', ')" }

    - name: Restart it, and wait until it has rejoined the cluster
      ansible.windows.win_reboot:
        connect_timeout: 30
        reboot_timeout: 180
        test_command: if ((Get-ClusterNode -Name $env:COMPUTERNAME).State -ne 'Paused') { exit 1 }

    - name: Resume it
      ansible.builtin.raw: Resume-ClusterNode -Name $env:COMPUTERNAME -ErrorAction Stop
