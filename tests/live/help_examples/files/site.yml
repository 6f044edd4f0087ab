- hosts: localhost
  gather_facts: false
  tasks:
    - ansible.builtin.command: hvlab shell -Command 'New-VM test01 -MemoryStartupBytes 32MB'
      ignore_errors: true
