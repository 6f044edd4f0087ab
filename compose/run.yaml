# Runs one hvlab command on the files of a folder, in a container without a network:
#
#   docker compose -f run.yaml run --rm -v FOLDER:/work hvlab rehearse patch.ps1 --html report.html
#
# It shares its image with the labs of this folder, but starts none of their containers.
services:
  hvlab:
    image: ${HVLAB_IMAGE:-hvlab}
    pull_policy: never
    build:
      context: ..
      dockerfile: compose/Dockerfile
      args:
        BASE: ${HVLAB_BASE:-python:3.13-slim}
        POWERSHELL: ${HVLAB_POWERSHELL:-yes}
        LINUX: ${HVLAB_LINUX:-yes}
        HVLAB_CONDA_MIRROR: null
        HVLAB_DEBIAN_MIRROR: null
        PIP_INDEX_URL: null
        PIP_NO_INDEX: null
    # With -P, Python imports nothing from the user's folder.
    entrypoint: [/opt/hvlab/bin/python, -P, -m, lab.containers.folder_owner]
    command: [--help]
    working_dir: /work
    network_mode: none
    # The entry point becomes the folder's owner, and thereby loses SETUID and SETGID. KILL lets
    # the init process, which stays root, pass Ctrl-C on. A rehearsal makes its private copies of
    # the files in a user namespace. Docker's profiles forbid that, and root needs SETFCAP for it.
    user: root
    init: true
    cap_drop: [ALL]
    cap_add: [SETUID, SETGID, KILL, SETFCAP]
    security_opt: ["no-new-privileges:true", "seccomp=unconfined", "apparmor=unconfined"]
