# A GitHub Actions workflow. Copy it to .github/workflows/, and put in your script for patch.ps1.
# Set the repository variable HVLAB_SOURCE to what pip installs: git+URL@COMMIT, or a wheel.
name: Rehearse
on: [pull_request, workflow_dispatch]
permissions: {contents: read}

jobs:
  rehearse:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    strategy:
      fail-fast: false  # a finding in one shard must not cancel the others
      matrix: {shard: [1, 2]}
    env:
      HVLAB_SOURCE: ${{ vars.HVLAB_SOURCE }}
    steps:
      - uses: actions/checkout@v5
      - name: Install qemu-img, which exports and imports VHDX files
        run: sudo apt-get update && sudo apt-get install -y --no-install-recommends qemu-utils
      - name: Allow user namespaces, with which a rehearsal spares your files and cuts the network
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: pipx install "$HVLAB_SOURCE"
      - run: >
          hvlab rehearse patch.ps1 --personality 2022 --annotations
          --shard ${{ matrix.shard }}/${{ strategy.job-total }}
          --junit shard-${{ matrix.shard }}.xml --html shard-${{ matrix.shard }}.html
      - uses: actions/upload-artifact@v6
        if: ${{ !cancelled() }}
        with: {name: "shard-${{ matrix.shard }}", path: "shard-${{ matrix.shard }}.*"}

  junit:
    needs: rehearse
    if: ${{ !cancelled() }}
    runs-on: ubuntu-latest
    steps:
      - uses: actions/download-artifact@v8
        with: {pattern: shard-*, merge-multiple: true}
      - run: pipx run junitparser merge shard-*.xml junit.xml
      - uses: actions/upload-artifact@v6
        with: {name: junit, path: junit.xml}
