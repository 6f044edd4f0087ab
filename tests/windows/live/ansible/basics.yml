# Each of Ansible's basic modules once, with a check of its result.
- name: Use the basic modules
  hosts: all
  vars:
    folder: C:\Temp\{{ ansible_connection }}
  tasks:
    - name: Check the facts
      ansible.builtin.assert:
        that:
          - ansible_facts.hostname == inventory_hostname
          - ansible_facts.fqdn == inventory_hostname ~ '.hvlab.test'
          - ansible_facts.os_family == 'Windows'
          - ansible_facts.system == 'Win32NT'
          - ansible_facts.memtotal_mb == 1024
          - ansible_facts.interfaces | map(attribute='connection_name') == ['management']
          - ansible_facts.ip_addresses == [ansible_facts.interfaces[0].ipv4.address]
          - ansible_facts.machine_id is match('S-1-5-21-')
          - ansible_facts.processor | length == 3 * ansible_facts.processor_vcpus
          - ansible_facts.uptime_seconds < 3600

    - name: Create a temporary folder
      ansible.windows.win_tempfile: {state: directory}
      register: temporary

    - name: Copy a folder, which Ansible sends as an archive
      ansible.windows.win_copy: {src: files/, dest: '{{ folder }}'}

    - name: Render a template
      ansible.windows.win_template: {src: files/name.j2, dest: '{{ folder }}\name.txt'}

    - name: Describe the file, by a path in another case
      ansible.windows.win_stat: {path: '{{ folder | upper }}\NAME.TXT'}
      environment: {HVLAB_ACCEPT_GAPS: Get-Acl}
      register: file

    - name: Run a script
      ansible.windows.win_shell: Get-Content more\note.txt; Write-Warning w; $input; exit 3
      args: {chdir: '{{ folder }}', stdin: given}
      register: shell
      failed_when: shell.rc != 3

    - name: Run a command
      ansible.windows.win_command: cmd /c type {{ folder }}\name.txt && hostname
      register: command

    - name: Delete the folder
      ansible.windows.win_file: {path: '{{ folder }}', state: absent}
      register: deleted

    - name: Stop the cluster service
      ansible.windows.win_service: {name: ClusSvc, state: stopped}
      register: stopped

    - name: Start it
      ansible.windows.win_service: {name: ClusSvc, state: started, start_mode: auto}
      register: started

    - name: Require a feature
      ansible.windows.win_feature: {name: Failover-Clustering}
      register: feature

    - name: Restart the node
      ansible.windows.win_reboot:
      register: restart

    - name: Check the results
      ansible.builtin.assert:
        that:
          - temporary.path.startswith(ansible_facts.env.TEMP)
          - temporary.path.startswith('C:')
          - file.stat.checksum == (inventory_hostname ~ '\r\n') | hash('sha1')
          - shell.stdout_lines == ['a note', 'given']
          - shell.stderr_lines == ['WARNING' ~ ':' ~ ' w']
          - command.stdout_lines == [inventory_hostname, inventory_hostname]
          - deleted is changed
          - stopped is changed and stopped.state == 'stopped'
          - started is changed and started.state == 'running'
          - feature is not changed
          - restart.rebooted
