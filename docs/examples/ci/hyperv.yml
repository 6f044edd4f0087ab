# A GitHub Actions workflow. Copy it to .github/workflows/, and lab.yaml to tests/.
# Set the repository variable HVLAB_SOURCE to what pip installs: git+URL@COMMIT, or a wheel.
name: Hyper-V cluster
on: [push, pull_request]
permissions: {contents: read}

jobs:
  integration:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    env:
      HVLAB_SOURCE: ${{ vars.HVLAB_SOURCE }}
      HVLAB_HOME: /tmp/labs
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with: {python-version: "3.12"}
      - name: Keep PowerShell and the compiled modules
        uses: actions/cache@v5
        with:
          path: ~/.cache/hvlab
          key: hvlab-${{ vars.HVLAB_SOURCE }}
      - name: Install
        run: pip install "$HVLAB_SOURCE" "ansible==12.*" pywinrm pypsrp
      - name: Install qemu-img, which Export-VM and Import-VM need for VHDX disks
        run: sudo apt-get update && sudo apt-get install -y --no-install-recommends qemu-utils
      - name: Show what this machine lacks
        run: hvlab doctor
      - name: Start the cluster
        run: |
          hvlab up tests/lab.yaml
          hvlab inventory --https > inventory.yml

      # Keep the step that fits your project.
      - name: Test with Ansible
        run: ansible-playbook -i inventory.yml tests/site.yml
      - name: Test with PowerShell
        run: hvlab shell --node node1 -File tests/Run.ps1

      - name: Keep the logs
        if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: hvlab-logs
          path: |
            /tmp/labs/labs/*/logs
            /tmp/labs/failed
      - name: Stop the cluster
        if: always()
        run: hvlab down --all --yes
