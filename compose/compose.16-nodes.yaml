# Made by: hvlab topology compose compose/topology.16-nodes.yaml --build ..
# To change the lab, edit topology.16-nodes.yaml and run docker compose up.

# All of hvlab's containers run one image.
x-hvlab: &hvlab
  image: ${HVLAB_IMAGE:-hvlab}
  init: true
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  logging: {driver: json-file, options: {max-size: 16m, max-file: '5'}}

# A supervisor shapes the container's links and injects faults. Its program runs unprivileged,
# with the arguments that follow from the topology in lab_folder.
x-program: &program
  <<: *hvlab
  user: root
  cap_add: [NET_ADMIN, NET_RAW, SETGID, SETUID, KILL]
  pid: service:lab_folder
  stop_grace_period: 20m
  pull_policy: never

# A node is healthy once the VMs that should run do.
x-node: &node
  <<: *program
  healthcheck:
    test: grep -q ':19C8 00000000:0000 0A' /proc/net/tcp && test -e /dev/shm/hvlab-ready
    interval: 3s
    timeout: 30s
    retries: 5
    start_period: 300s
  depends_on:
    coordinator: {condition: service_healthy}
    san: {condition: service_started}
  sysctls:
    net.ipv4.tcp_rmem: 4096 131072 33554432
    net.ipv4.tcp_wmem: 4096 16384 33554432

services:
  # Runs quorum and failover, and serves the API.
  coordinator:
    <<: *program
    hostname: coordinator
    command: [lab.containers.supervisor, coordinator]
    networks:
      management: {ipv4_address: '${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.17'}
      migration: {ipv4_address: '${HVLAB_MIGRATION_PREFIX:-10.0.2}.17'}
      csv: {ipv4_address: '${HVLAB_CSV_PREFIX:-10.0.3}.17'}
      lab.operators:
        ipv4_address: ${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.2
        aliases: [api]
    volumes:
    - coordinator:/var/lib/hvlab
    - cluster_secret:/var/lib/hvlab/secret
    - lab_folder:/var/lib/hvlab/lab-folder
    healthcheck:
      test: [CMD, grep, -q, ':2120 00000000:0000 0A', /proc/net/tcp]
      interval: 3s
      timeout: 30s
      retries: 5
      start_period: 300s
    environment:
      HVLAB_TOKEN: ${HVLAB_TOKEN:-}
      HVLAB_TOKEN_FILE: /var/lib/hvlab/secret/api-token
      HVLAB_API: http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.2:8480
      HVLAB_COMPOSE_PROJECT: ${COMPOSE_PROJECT_NAME:-hvlab}
    ports: ['127.0.0.1:${HVLAB_PORT:-8480}:8480']
    sysctls:
      net.ipv4.ip_default_ttl: 1
      net.ipv4.tcp_rmem: 4096 131072 33554432
      net.ipv4.tcp_wmem: 4096 16384 33554432

  node1:
    <<: *node
    hostname: node1
    command: [lab.containers.supervisor, node1]
    networks:
      management: {ipv4_address: '${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.1'}
      migration: {ipv4_address: '${HVLAB_MIGRATION_PREFIX:-10.0.2}.1'}
      csv: {ipv4_address: '${HVLAB_CSV_PREFIX:-10.0.3}.1'}
      storage: {ipv4_address: '${HVLAB_STORAGE_PREFIX:-10.0.8}.1'}
    volumes:
    - node1:/var/lib/hvlab
    - cluster_secret:/var/lib/hvlab/secret:ro
    - vm_switch:/var/lib/hvlab/vm-switch:ro
    - lab_folder:/var/lib/hvlab/lab-folder

  node2:
    <<: *node
    hostname: node2
    command: [lab.containers.supervisor, node2]
    networks:
      management: {ipv4_address: '${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.2'}
      migration: {ipv4_address: '${HVLAB_MIGRATION_PREFIX:-10.0.2}.2'}
      csv: {ipv4_address: '${HVLAB_CSV_PREFIX:-10.0.3}.2'}
      storage: {ipv4_address: '${HVLAB_STORAGE_PREFIX:-10.0.8}.2'}
    volumes:
    - node2:/var/lib/hvlab
    - cluster_secret:/var/lib/hvlab/secret:ro
    - vm_switch:/var/lib/hvlab/vm-switch:ro
    - lab_folder:/var/lib/hvlab/lab-folder

  node3:
    <<: *node
    hostname: node3
    command: [lab.containers.supervisor, node3]
    networks:
      management: {ipv4_address: '${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.3'}
      migration: {ipv4_address: '${HVLAB_MIGRATION_PREFIX:-10.0.2}.3'}
      csv: {ipv4_address: '${HVLAB_CSV_PREFIX:-10.0.3}.3'}
      storage: {ipv4_address: '${HVLAB_STORAGE_PREFIX:-10.0.8}.3'}
    volumes:
    - node3:/var/lib/hvlab
    - cluster_secret:/var/lib/hvlab/secret:ro
    - vm_switch:/var/lib/hvlab/vm-switch:ro
    - lab_folder:/var/lib/hvlab/lab-folder

  node4:
    <<: *node
    hostname: node4
    command: [lab.containers.supervisor, node4]
    networks:
      management: {ipv4_address: '${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.4'}
      migration: {ipv4_address: '${HVLAB_MIGRATION_PREFIX:-10.0.2}.4'}
      csv: {ipv4_address: '${HVLAB_CSV_PREFIX:-10.0.3}.4'}
      storage: {ipv4_address: '${HVLAB_STORAGE_PREFIX:-10.0.8}.4'}
    volumes:
    - node4:/var/lib/hvlab
    - cluster_secret:/var/lib/hvlab/secret:ro
    - vm_switch:/var/lib/hvlab/vm-switch:ro
    - lab_folder:/var/lib/hvlab/lab-folder

  node5:
    <<: *node
    hostname: node5
    command: [lab.containers.supervisor, node5]
    networks:
      management: {ipv4_address: '${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.5'}
      migration: {ipv4_address: '${HVLAB_MIGRATION_PREFIX:-10.0.2}.5'}
      csv: {ipv4_address: '${HVLAB_CSV_PREFIX:-10.0.3}.5'}
      storage: {ipv4_address: '${HVLAB_STORAGE_PREFIX:-10.0.8}.5'}
    volumes:
    - node5:/var/lib/hvlab
    - cluster_secret:/var/lib/hvlab/secret:ro
    - vm_switch:/var/lib/hvlab/vm-switch:ro
    - lab_folder:/var/lib/hvlab/lab-folder

  node6:
    <<: *node
    hostname: node6
    command: [lab.containers.supervisor, node6]
    networks:
      management: {ipv4_address: '${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.6'}
      migration: {ipv4_address: '${HVLAB_MIGRATION_PREFIX:-10.0.2}.6'}
      csv: {ipv4_address: '${HVLAB_CSV_PREFIX:-10.0.3}.6'}
      storage: {ipv4_address: '${HVLAB_STORAGE_PREFIX:-10.0.8}.6'}
    volumes:
    - node6:/var/lib/hvlab
    - cluster_secret:/var/lib/hvlab/secret:ro
    - vm_switch:/var/lib/hvlab/vm-switch:ro
    - lab_folder:/var/lib/hvlab/lab-folder

  node7:
    <<: *node
    hostname: node7
    command: [lab.containers.supervisor, node7]
    networks:
      management: {ipv4_address: '${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.7'}
      migration: {ipv4_address: '${HVLAB_MIGRATION_PREFIX:-10.0.2}.7'}
      csv: {ipv4_address: '${HVLAB_CSV_PREFIX:-10.0.3}.7'}
      storage: {ipv4_address: '${HVLAB_STORAGE_PREFIX:-10.0.8}.7'}
    volumes:
    - node7:/var/lib/hvlab
    - cluster_secret:/var/lib/hvlab/secret:ro
    - vm_switch:/var/lib/hvlab/vm-switch:ro
    - lab_folder:/var/lib/hvlab/lab-folder

  node8:
    <<: *node
    hostname: node8
    command: [lab.containers.supervisor, node8]
    networks:
      management: {ipv4_address: '${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.8'}
      migration: {ipv4_address: '${HVLAB_MIGRATION_PREFIX:-10.0.2}.8'}
      csv: {ipv4_address: '${HVLAB_CSV_PREFIX:-10.0.3}.8'}
      storage: {ipv4_address: '${HVLAB_STORAGE_PREFIX:-10.0.8}.8'}
    volumes:
    - node8:/var/lib/hvlab
    - cluster_secret:/var/lib/hvlab/secret:ro
    - vm_switch:/var/lib/hvlab/vm-switch:ro
    - lab_folder:/var/lib/hvlab/lab-folder

  node9:
    <<: *node
    hostname: node9
    command: [lab.containers.supervisor, node9]
    networks:
      management: {ipv4_address: '${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.9'}
      migration: {ipv4_address: '${HVLAB_MIGRATION_PREFIX:-10.0.2}.9'}
      csv: {ipv4_address: '${HVLAB_CSV_PREFIX:-10.0.3}.9'}
      storage: {ipv4_address: '${HVLAB_STORAGE_PREFIX:-10.0.8}.9'}
    volumes:
    - node9:/var/lib/hvlab
    - cluster_secret:/var/lib/hvlab/secret:ro
    - vm_switch:/var/lib/hvlab/vm-switch:ro
    - lab_folder:/var/lib/hvlab/lab-folder

  node10:
    <<: *node
    hostname: node10
    command: [lab.containers.supervisor, node10]
    networks:
      management: {ipv4_address: '${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.10'}
      migration: {ipv4_address: '${HVLAB_MIGRATION_PREFIX:-10.0.2}.10'}
      csv: {ipv4_address: '${HVLAB_CSV_PREFIX:-10.0.3}.10'}
      storage: {ipv4_address: '${HVLAB_STORAGE_PREFIX:-10.0.8}.10'}
    volumes:
    - node10:/var/lib/hvlab
    - cluster_secret:/var/lib/hvlab/secret:ro
    - vm_switch:/var/lib/hvlab/vm-switch:ro
    - lab_folder:/var/lib/hvlab/lab-folder

  node11:
    <<: *node
    hostname: node11
    command: [lab.containers.supervisor, node11]
    networks:
      management: {ipv4_address: '${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.11'}
      migration: {ipv4_address: '${HVLAB_MIGRATION_PREFIX:-10.0.2}.11'}
      csv: {ipv4_address: '${HVLAB_CSV_PREFIX:-10.0.3}.11'}
      storage: {ipv4_address: '${HVLAB_STORAGE_PREFIX:-10.0.8}.11'}
    volumes:
    - node11:/var/lib/hvlab
    - cluster_secret:/var/lib/hvlab/secret:ro
    - vm_switch:/var/lib/hvlab/vm-switch:ro
    - lab_folder:/var/lib/hvlab/lab-folder

  node12:
    <<: *node
    hostname: node12
    command: [lab.containers.supervisor, node12]
    networks:
      management: {ipv4_address: '${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.12'}
      migration: {ipv4_address: '${HVLAB_MIGRATION_PREFIX:-10.0.2}.12'}
      csv: {ipv4_address: '${HVLAB_CSV_PREFIX:-10.0.3}.12'}
      storage: {ipv4_address: '${HVLAB_STORAGE_PREFIX:-10.0.8}.12'}
    volumes:
    - node12:/var/lib/hvlab
    - cluster_secret:/var/lib/hvlab/secret:ro
    - vm_switch:/var/lib/hvlab/vm-switch:ro
    - lab_folder:/var/lib/hvlab/lab-folder

  node13:
    <<: *node
    hostname: node13
    command: [lab.containers.supervisor, node13]
    networks:
      management: {ipv4_address: '${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.13'}
      migration: {ipv4_address: '${HVLAB_MIGRATION_PREFIX:-10.0.2}.13'}
      csv: {ipv4_address: '${HVLAB_CSV_PREFIX:-10.0.3}.13'}
      storage: {ipv4_address: '${HVLAB_STORAGE_PREFIX:-10.0.8}.13'}
    volumes:
    - node13:/var/lib/hvlab
    - cluster_secret:/var/lib/hvlab/secret:ro
    - vm_switch:/var/lib/hvlab/vm-switch:ro
    - lab_folder:/var/lib/hvlab/lab-folder

  node14:
    <<: *node
    hostname: node14
    command: [lab.containers.supervisor, node14]
    networks:
      management: {ipv4_address: '${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.14'}
      migration: {ipv4_address: '${HVLAB_MIGRATION_PREFIX:-10.0.2}.14'}
      csv: {ipv4_address: '${HVLAB_CSV_PREFIX:-10.0.3}.14'}
      storage: {ipv4_address: '${HVLAB_STORAGE_PREFIX:-10.0.8}.14'}
    volumes:
    - node14:/var/lib/hvlab
    - cluster_secret:/var/lib/hvlab/secret:ro
    - vm_switch:/var/lib/hvlab/vm-switch:ro
    - lab_folder:/var/lib/hvlab/lab-folder

  node15:
    <<: *node
    hostname: node15
    command: [lab.containers.supervisor, node15]
    networks:
      management: {ipv4_address: '${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.15'}
      migration: {ipv4_address: '${HVLAB_MIGRATION_PREFIX:-10.0.2}.15'}
      csv: {ipv4_address: '${HVLAB_CSV_PREFIX:-10.0.3}.15'}
      storage: {ipv4_address: '${HVLAB_STORAGE_PREFIX:-10.0.8}.15'}
    volumes:
    - node15:/var/lib/hvlab
    - cluster_secret:/var/lib/hvlab/secret:ro
    - vm_switch:/var/lib/hvlab/vm-switch:ro
    - lab_folder:/var/lib/hvlab/lab-folder

  node16:
    <<: *node
    hostname: node16
    command: [lab.containers.supervisor, node16]
    networks:
      management: {ipv4_address: '${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.16'}
      migration: {ipv4_address: '${HVLAB_MIGRATION_PREFIX:-10.0.2}.16'}
      csv: {ipv4_address: '${HVLAB_CSV_PREFIX:-10.0.3}.16'}
      storage: {ipv4_address: '${HVLAB_STORAGE_PREFIX:-10.0.8}.16'}
    volumes:
    - node16:/var/lib/hvlab
    - cluster_secret:/var/lib/hvlab/secret:ro
    - vm_switch:/var/lib/hvlab/vm-switch:ro
    - lab_folder:/var/lib/hvlab/lab-folder

  san:
    <<: *program
    hostname: san
    command: [lab.containers.supervisor, san]
    networks: {storage: {ipv4_address: '${HVLAB_STORAGE_PREFIX:-10.0.8}.17'}}
    volumes:
    - san:/var/lib/hvlab
    - lab_folder:/var/lib/hvlab/lab-folder
    - cluster_secret:/var/lib/hvlab/secret:ro
    healthcheck:
      test: grep -q ':0CBC 00000000:0000 0A' /proc/net/tcp && test -e /dev/shm/hvlab-ready
      interval: 3s
      timeout: 30s
      retries: 5
      start_period: 300s
    sysctls:
      net.ipv4.tcp_rmem: 4096 131072 33554432
      net.ipv4.tcp_wmem: 4096 16384 33554432

  # Forms the cluster on the first start. Has the web console, the hvlab command and the VM switch.
  console:
    <<: *hvlab
    hostname: console
    command:
    - lab.containers.console_service
    - --no-browser
    - --listen=${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.11
    - --port=8490
    - --public-url=http://127.0.0.1:${HVLAB_CONSOLE_PORT:-8490}
    - --token-file=/var/lib/hvlab/console-token
    - --faults=docker
    networks:
      lab.operators: {ipv4_address: '${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.11'}
      management: {ipv4_address: '${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.18'}
    volumes:
    - console:/var/lib/hvlab
    - vm_switch:/var/lib/hvlab/vm-switch
    - lab_folder:/var/lib/hvlab/lab-folder
    - cluster_secret:/var/lib/hvlab/secret:ro
    - node1:/var/lib/hvlab-hosts/node1
    - node2:/var/lib/hvlab-hosts/node2
    - node3:/var/lib/hvlab-hosts/node3
    - node4:/var/lib/hvlab-hosts/node4
    - node5:/var/lib/hvlab-hosts/node5
    - node6:/var/lib/hvlab-hosts/node6
    - node7:/var/lib/hvlab-hosts/node7
    - node8:/var/lib/hvlab-hosts/node8
    - node9:/var/lib/hvlab-hosts/node9
    - node10:/var/lib/hvlab-hosts/node10
    - node11:/var/lib/hvlab-hosts/node11
    - node12:/var/lib/hvlab-hosts/node12
    - node13:/var/lib/hvlab-hosts/node13
    - node14:/var/lib/hvlab-hosts/node14
    - node15:/var/lib/hvlab-hosts/node15
    - node16:/var/lib/hvlab-hosts/node16
    - san:/var/lib/hvlab-hosts/san
    healthcheck:
      test: grep -q ':212A 00000000:0000 0A' /proc/net/tcp && test -e /dev/shm/hvlab-ready
      interval: 3s
      timeout: 30s
      retries: 5
      start_period: 300s
    working_dir: /var/lib/hvlab
    environment:
      HVLAB_API: http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.2:8480
      HVLAB_COMPOSE_PROJECT: ${COMPOSE_PROJECT_NAME:-hvlab}
      HVLAB_TOKEN: ${HVLAB_TOKEN:-}
      HVLAB_TOKEN_FILE: /var/lib/hvlab/secret/api-token
      HVLAB_FILE_FORMAT: '2'
      HVLAB_VM_SWITCH: /var/lib/hvlab/vm-switch
      HVLAB_LAB_FOLDER: /var/lib/hvlab/lab-folder
    ports: ['127.0.0.1:${HVLAB_CONSOLE_PORT:-8490}:8490']
    depends_on:
      coordinator: {condition: service_healthy}
      node1: {condition: service_started}
      node2: {condition: service_started}
      node3: {condition: service_started}
      node4: {condition: service_started}
      node5: {condition: service_started}
      node6: {condition: service_started}
      node7: {condition: service_started}
      node8: {condition: service_started}
      node9: {condition: service_started}
      node10: {condition: service_started}
      node11: {condition: service_started}
      node12: {condition: service_started}
      node13: {condition: service_started}
      node14: {condition: service_started}
      node15: {condition: service_started}
      node16: {condition: service_started}
      san: {condition: service_started}
    pid: service:lab_folder
    pull_policy: never

  # Forwards clients to the VM web01, on whichever node it runs.
  web01:
    <<: *hvlab
    hostname: web01
    command: [lab.containers.vm_proxy]
    networks: {management: {}, lab.operators: {}}
    ports: ['127.0.0.1:${HVLAB_WEB01_HTTP_PORT:-}:80']
    sysctls: {net.ipv4.ip_default_ttl: 1}
    volumes:
    - lab_folder:/var/lib/hvlab/lab-folder
    - cluster_secret:/var/lib/hvlab/secret:ro
    environment:
      HVLAB_API: http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.2:8480
      HVLAB_COMPOSE_PROJECT: ${COMPOSE_PROJECT_NAME:-hvlab}
      HVLAB_TOKEN_FILE: /var/lib/hvlab/secret/api-token-read-only
      HVLAB_PUBLISHED_PORTS: '80'
      HVLAB_WEB01_HTTP_PORT: ${HVLAB_WEB01_HTTP_PORT:-}
    pid: service:lab_folder
    healthcheck:
      test: [CMD, grep, -q, ':0050 00000000:0000 0A', /proc/net/tcp]
      interval: 3s
      timeout: 30s
      retries: 5
      start_period: 300s
    pull_policy: never

  # Stops first, and saves the running VMs. They resume at the next start.
  lab_saver:
    <<: *hvlab
    command: [lab.containers.saver_service]
    networks: {lab.operators: {}}
    volumes:
    - lab_folder:/var/lib/hvlab/lab-folder
    - cluster_secret:/var/lib/hvlab/secret:ro
    environment:
      HVLAB_API: http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.2:8480
      HVLAB_TOKEN: ${HVLAB_TOKEN:-}
      HVLAB_TOKEN_FILE: /var/lib/hvlab/secret/api-token
    depends_on:
      coordinator: {condition: service_started}
      node1: {condition: service_started}
      node2: {condition: service_started}
      node3: {condition: service_started}
      node4: {condition: service_started}
      node5: {condition: service_started}
      node6: {condition: service_started}
      node7: {condition: service_started}
      node8: {condition: service_started}
      node9: {condition: service_started}
      node10: {condition: service_started}
      node11: {condition: service_started}
      node12: {condition: service_started}
      node13: {condition: service_started}
      node14: {condition: service_started}
      node15: {condition: service_started}
      node16: {condition: service_started}
      san: {condition: service_started}
      console: {condition: service_started}
    stop_grace_period: 20m
    healthcheck:
      test: [CMD, /bin/sh, -c, test -e /dev/shm/hvlab-ready]
      interval: 3s
      timeout: 30s
      retries: 5
      start_period: 300s
    pid: service:lab_folder
    pull_policy: never

  # Runs at each `up`, and fails if a change of the topology was not applied.
  lab_check:
    <<: *hvlab
    command: [lab.containers.topology_check]
    networks: {lab.operators: {}}
    volumes:
    - lab_folder:/var/lib/hvlab/lab-folder
    - cluster_secret:/var/lib/hvlab/secret:ro
    environment:
      HVLAB_API: http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.2:8480
      HVLAB_COMPOSE_PROJECT: ${COMPOSE_PROJECT_NAME:-hvlab}
      HVLAB_TOKEN: ${HVLAB_TOKEN:-}
      HVLAB_TOKEN_FILE: /var/lib/hvlab/secret/api-token
    pid: service:lab_folder
    depends_on: {console: {condition: service_started}}
    pull_policy: never

  # Starts nothing. It makes `up --wait` wait for the result of lab_check.
  lab_checked:
    <<: *hvlab
    deploy: {replicas: 0}
    network_mode: none
    depends_on: {lab_check: {condition: service_completed_successfully}}
    pull_policy: never

  # Starts nothing. It keeps the base image, so that builds need no registry.
  lab_base:
    image: ${HVLAB_BASE:-python:3.13-slim}
    pull_policy: ${HVLAB_PULL_POLICY:-if_not_present}
    deploy: {replicas: 0}
    network_mode: none
    cap_drop: [ALL]

  # Starts first: it prepares the folder, owns the process ids that the others share, and delays
  # their packets.
  lab_folder:
    <<: *hvlab
    command: [lab.containers.folder_service]
    network_mode: none
    volumes:
    - lab_folder:/var/lib/hvlab/lab-folder
    - node1:/var/lib/hvlab-hosts/node1
    - node2:/var/lib/hvlab-hosts/node2
    - node3:/var/lib/hvlab-hosts/node3
    - node4:/var/lib/hvlab-hosts/node4
    - node5:/var/lib/hvlab-hosts/node5
    - node6:/var/lib/hvlab-hosts/node6
    - node7:/var/lib/hvlab-hosts/node7
    - node8:/var/lib/hvlab-hosts/node8
    - node9:/var/lib/hvlab-hosts/node9
    - node10:/var/lib/hvlab-hosts/node10
    - node11:/var/lib/hvlab-hosts/node11
    - node12:/var/lib/hvlab-hosts/node12
    - node13:/var/lib/hvlab-hosts/node13
    - node14:/var/lib/hvlab-hosts/node14
    - node15:/var/lib/hvlab-hosts/node15
    - node16:/var/lib/hvlab-hosts/node16
    - san:/var/lib/hvlab-hosts/san
    environment:
      HVLAB_API: http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.2:8480
      HVLAB_LAB_OPERATORS_PREFIX: ${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}
      HVLAB_MANAGEMENT_PREFIX: ${HVLAB_MANAGEMENT_PREFIX:-10.0.1}
      HVLAB_MIGRATION_PREFIX: ${HVLAB_MIGRATION_PREFIX:-10.0.2}
      HVLAB_CSV_PREFIX: ${HVLAB_CSV_PREFIX:-10.0.3}
      HVLAB_STORAGE_PREFIX: ${HVLAB_STORAGE_PREFIX:-10.0.8}
      HVLAB_TOPOLOGY_FILE: topology.16-nodes.yaml
      HVLAB_TOPOLOGY: &id001 |
        name: containers
        networks:
          management: {subnet: 10.0.1.0/24, gateway: true}
          migration: {subnet: 10.0.2.0/24}
          csv: {subnet: 10.0.3.0/24, metric: 900}
          storage: {subnet: 10.0.8.0/24, role: None}
        nodes:
          node1: {memory: 1GiB, switches: [external]}
          node2: {memory: 1GiB, switches: [external]}
          node3: {memory: 1GiB, switches: [external]}
          node4: {memory: 1GiB, switches: [external]}
          node5: {memory: 1GiB, switches: [external]}
          node6: {memory: 1GiB, switches: [external]}
          node7: {memory: 1GiB, switches: [external]}
          node8: {memory: 1GiB, switches: [external]}
          node9: {memory: 1GiB, switches: [external]}
          node10: {memory: 1GiB, switches: [external]}
          node11: {memory: 1GiB, switches: [external]}
          node12: {memory: 1GiB, switches: [external]}
          node13: {memory: 1GiB, switches: [external]}
          node14: {memory: 1GiB, switches: [external]}
          node15: {memory: 1GiB, switches: [external]}
          node16: {memory: 1GiB, switches: [external]}
        quorum: {witness: {disk: quorum1}}
        coordinator: {networks: [management, migration, csv]}
        san:
          luns:
          - {name: data1, size: 1GiB, use: volume}
          - {name: quorum1, size: 64MiB}
        vms:
          web01:
            memory: 128MiB
            node: node1
            workload: service
            switch: external
            disk: 64MiB
          db01:
            memory: 256MiB
            node: node2
            workload: ledger:rate=20/s
            disk: 64MiB
    stop_grace_period: 20m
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
        HVLAB_TOPOLOGY_FILE: topology.16-nodes.yaml
        HVLAB_TOPOLOGY: *id001
    pull_policy: ${HVLAB_PULL_POLICY:-build}

# Containers of your own get their addresses from ip_range.
networks:
  management:
    internal: true
    driver_opts: {com.docker.network.bridge.inhibit_ipv4: 'true'}
    ipam:
      config:
      - subnet: ${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.0/24
        gateway: ${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.254
        ip_range: ${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.128/25
  migration:
    internal: true
    driver_opts: {com.docker.network.bridge.inhibit_ipv4: 'true'}
    ipam:
      config:
      - subnet: ${HVLAB_MIGRATION_PREFIX:-10.0.2}.0/24
        gateway: ${HVLAB_MIGRATION_PREFIX:-10.0.2}.254
        ip_range: ${HVLAB_MIGRATION_PREFIX:-10.0.2}.128/25
  csv:
    internal: true
    driver_opts: {com.docker.network.bridge.inhibit_ipv4: 'true'}
    ipam:
      config:
      - subnet: ${HVLAB_CSV_PREFIX:-10.0.3}.0/24
        gateway: ${HVLAB_CSV_PREFIX:-10.0.3}.254
        ip_range: ${HVLAB_CSV_PREFIX:-10.0.3}.128/25
  storage:
    internal: true
    driver_opts: {com.docker.network.bridge.inhibit_ipv4: 'true'}
    ipam:
      config:
      - subnet: ${HVLAB_STORAGE_PREFIX:-10.0.8}.0/24
        gateway: ${HVLAB_STORAGE_PREFIX:-10.0.8}.254
        ip_range: ${HVLAB_STORAGE_PREFIX:-10.0.8}.128/25
  lab.operators:
    ipam:
      config:
      - subnet: ${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.0/24
        gateway: ${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.1
        ip_range: ${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.128/25

volumes:
  coordinator: {}
  node1: {}
  node2: {}
  node3: {}
  node4: {}
  node5: {}
  node6: {}
  node7: {}
  node8: {}
  node9: {}
  node10: {}
  node11: {}
  node12: {}
  node13: {}
  node14: {}
  node15: {}
  node16: {}
  san: {}
  cluster_secret: {}
  console: {}
  vm_switch: {}
  lab_folder: {}
