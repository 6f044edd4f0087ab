# A container of your own: the HTTP load generator hey, which reports every ten seconds.
#
#   docker compose -f compose.yaml -f compose.load.yaml up
services:
  load:
    image: ${HVLAB_HEY_IMAGE:-hvlab-hey}
    pull_policy: never
    build:
      dockerfile_inline: |
        FROM ${HVLAB_BASE:-python:3.13-slim}
        RUN command -v hey || (apt-get update && apt-get install --yes hey)
    entrypoint: [/bin/sh, -c]
    command:
    - while :; do hey -z 10s -c 4 -q 10 -t 3 http://web01/ | grep -E 'Slowest|^ +\['; done
    networks: [management]  # the client network; in compose.one-wire.yaml it is lan
    depends_on:
      console: {condition: service_healthy}  # the VMs run
      web01: {condition: service_healthy}
    user: "1000"
    init: true
    cap_drop: [ALL]
