# Made by: hvlab topology compose compose/topology.etcd.yaml --build ..
# To change the lab, edit topology.etcd.yaml and run docker compose up.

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
    c1: {condition: service_healthy}
    c2: {condition: service_healthy}
    c3: {condition: service_healthy}
  sysctls:
    net.ipv4.tcp_rmem: 4096 131072 33554432
    net.ipv4.tcp_wmem: 4096 16384 33554432

services:
  # Runs quorum and failover, and serves the API.
  c1:
    <<: *program
    hostname: c1
    command: [lab.containers.supervisor, c1]
    networks:
      management: {ipv4_address: '${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.4'}
      migration: {ipv4_address: '${HVLAB_MIGRATION_PREFIX:-10.0.2}.4'}
      lab.operators:
        ipv4_address: ${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.2
        aliases: [api]
      lab.store: {ipv4_address: '${HVLAB_LAB_STORE_PREFIX:-10.198.77}.5'}
    volumes:
    - c1:/var/lib/hvlab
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
      HVLAB_API: http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.2:8480,http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.3:8480,http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.4:8480
      HVLAB_COMPOSE_PROJECT: ${COMPOSE_PROJECT_NAME:-hvlab}
    ports: ['127.0.0.1:${HVLAB_PORT:-8480}:8480']
    sysctls:
      net.ipv4.ip_default_ttl: 1
      net.ipv4.tcp_rmem: 4096 131072 33554432
      net.ipv4.tcp_wmem: 4096 16384 33554432

  c2:
    <<: *program
    hostname: c2
    command: [lab.containers.supervisor, c2]
    networks:
      management: {ipv4_address: '${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.5'}
      migration: {ipv4_address: '${HVLAB_MIGRATION_PREFIX:-10.0.2}.5'}
      lab.operators:
        ipv4_address: ${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.3
        aliases: [api]
      lab.store: {ipv4_address: '${HVLAB_LAB_STORE_PREFIX:-10.198.77}.6'}
    volumes:
    - c2:/var/lib/hvlab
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
      HVLAB_API: http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.2:8480,http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.3:8480,http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.4:8480
      HVLAB_COMPOSE_PROJECT: ${COMPOSE_PROJECT_NAME:-hvlab}
    ports: ['127.0.0.1:${HVLAB_PORT_2:-8481}:8480']
    sysctls:
      net.ipv4.ip_default_ttl: 1
      net.ipv4.tcp_rmem: 4096 131072 33554432
      net.ipv4.tcp_wmem: 4096 16384 33554432

  c3:
    <<: *program
    hostname: c3
    command: [lab.containers.supervisor, c3]
    networks:
      management: {ipv4_address: '${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.6'}
      migration: {ipv4_address: '${HVLAB_MIGRATION_PREFIX:-10.0.2}.6'}
      lab.operators:
        ipv4_address: ${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.4
        aliases: [api]
      lab.store: {ipv4_address: '${HVLAB_LAB_STORE_PREFIX:-10.198.77}.7'}
    volumes:
    - c3:/var/lib/hvlab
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
      HVLAB_API: http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.2:8480,http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.3:8480,http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.4:8480
      HVLAB_COMPOSE_PROJECT: ${COMPOSE_PROJECT_NAME:-hvlab}
    ports: ['127.0.0.1:${HVLAB_PORT_3:-8482}:8480']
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
    volumes:
    - node3:/var/lib/hvlab
    - cluster_secret:/var/lib/hvlab/secret:ro
    - vm_switch:/var/lib/hvlab/vm-switch:ro
    - lab_folder:/var/lib/hvlab/lab-folder

  e1:
    image: ${HVLAB_ETCD_IMAGE:-quay.io/coreos/etcd:v3.5.21}
    hostname: e1
    entrypoint: [etcd]
    command:
    - --name
    - e1
    - --data-dir
    - /var/lib/hvlab/etcd
    - --listen-client-urls
    - http://${HVLAB_LAB_STORE_PREFIX:-10.198.77}.2:2379
    - --advertise-client-urls
    - http://${HVLAB_LAB_STORE_PREFIX:-10.198.77}.2:2379
    - --listen-peer-urls
    - http://${HVLAB_LAB_STORE_PREFIX:-10.198.77}.2:2380
    - --initial-advertise-peer-urls
    - http://${HVLAB_LAB_STORE_PREFIX:-10.198.77}.2:2380
    - --initial-cluster
    - e1=http://${HVLAB_LAB_STORE_PREFIX:-10.198.77}.2:2380,e2=http://${HVLAB_LAB_STORE_PREFIX:-10.198.77}.3:2380,e3=http://${HVLAB_LAB_STORE_PREFIX:-10.198.77}.4:2380
    - --initial-cluster-token
    - containers
    - --initial-cluster-state
    - new
    - --pre-vote
    - --heartbeat-interval
    - '50'
    - --election-timeout
    - '500'
    - --auto-compaction-mode
    - revision
    - --auto-compaction-retention
    - '20000'
    - --snapshot-count
    - '1000'
    - --logger
    - zap
    - --log-level
    - warn
    - --log-outputs
    - stderr
    cap_drop: [ALL]
    security_opt: ['no-new-privileges:true']
    logging: {driver: json-file, options: {max-size: 16m, max-file: '5'}}
    networks: {lab.store: {ipv4_address: '${HVLAB_LAB_STORE_PREFIX:-10.198.77}.2'}}
    volumes: ['e1:/var/lib/hvlab']

  e2:
    image: ${HVLAB_ETCD_IMAGE:-quay.io/coreos/etcd:v3.5.21}
    hostname: e2
    entrypoint: [etcd]
    command:
    - --name
    - e2
    - --data-dir
    - /var/lib/hvlab/etcd
    - --listen-client-urls
    - http://${HVLAB_LAB_STORE_PREFIX:-10.198.77}.3:2379
    - --advertise-client-urls
    - http://${HVLAB_LAB_STORE_PREFIX:-10.198.77}.3:2379
    - --listen-peer-urls
    - http://${HVLAB_LAB_STORE_PREFIX:-10.198.77}.3:2380
    - --initial-advertise-peer-urls
    - http://${HVLAB_LAB_STORE_PREFIX:-10.198.77}.3:2380
    - --initial-cluster
    - e1=http://${HVLAB_LAB_STORE_PREFIX:-10.198.77}.2:2380,e2=http://${HVLAB_LAB_STORE_PREFIX:-10.198.77}.3:2380,e3=http://${HVLAB_LAB_STORE_PREFIX:-10.198.77}.4:2380
    - --initial-cluster-token
    - containers
    - --initial-cluster-state
    - new
    - --pre-vote
    - --heartbeat-interval
    - '50'
    - --election-timeout
    - '500'
    - --auto-compaction-mode
    - revision
    - --auto-compaction-retention
    - '20000'
    - --snapshot-count
    - '1000'
    - --logger
    - zap
    - --log-level
    - warn
    - --log-outputs
    - stderr
    cap_drop: [ALL]
    security_opt: ['no-new-privileges:true']
    logging: {driver: json-file, options: {max-size: 16m, max-file: '5'}}
    networks: {lab.store: {ipv4_address: '${HVLAB_LAB_STORE_PREFIX:-10.198.77}.3'}}
    volumes: ['e2:/var/lib/hvlab']

  e3:
    image: ${HVLAB_ETCD_IMAGE:-quay.io/coreos/etcd:v3.5.21}
    hostname: e3
    entrypoint: [etcd]
    command:
    - --name
    - e3
    - --data-dir
    - /var/lib/hvlab/etcd
    - --listen-client-urls
    - http://${HVLAB_LAB_STORE_PREFIX:-10.198.77}.4:2379
    - --advertise-client-urls
    - http://${HVLAB_LAB_STORE_PREFIX:-10.198.77}.4:2379
    - --listen-peer-urls
    - http://${HVLAB_LAB_STORE_PREFIX:-10.198.77}.4:2380
    - --initial-advertise-peer-urls
    - http://${HVLAB_LAB_STORE_PREFIX:-10.198.77}.4:2380
    - --initial-cluster
    - e1=http://${HVLAB_LAB_STORE_PREFIX:-10.198.77}.2:2380,e2=http://${HVLAB_LAB_STORE_PREFIX:-10.198.77}.3:2380,e3=http://${HVLAB_LAB_STORE_PREFIX:-10.198.77}.4:2380
    - --initial-cluster-token
    - containers
    - --initial-cluster-state
    - new
    - --pre-vote
    - --heartbeat-interval
    - '50'
    - --election-timeout
    - '500'
    - --auto-compaction-mode
    - revision
    - --auto-compaction-retention
    - '20000'
    - --snapshot-count
    - '1000'
    - --logger
    - zap
    - --log-level
    - warn
    - --log-outputs
    - stderr
    cap_drop: [ALL]
    security_opt: ['no-new-privileges:true']
    logging: {driver: json-file, options: {max-size: 16m, max-file: '5'}}
    networks: {lab.store: {ipv4_address: '${HVLAB_LAB_STORE_PREFIX:-10.198.77}.4'}}
    volumes: ['e3:/var/lib/hvlab']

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
      management: {ipv4_address: '${HVLAB_MANAGEMENT_PREFIX:-10.0.1}.7'}
    volumes:
    - console:/var/lib/hvlab
    - vm_switch:/var/lib/hvlab/vm-switch
    - lab_folder:/var/lib/hvlab/lab-folder
    - cluster_secret:/var/lib/hvlab/secret:ro
    - node1:/var/lib/hvlab-hosts/node1
    - node2:/var/lib/hvlab-hosts/node2
    - node3:/var/lib/hvlab-hosts/node3
    healthcheck:
      test: grep -q ':212A 00000000:0000 0A' /proc/net/tcp && test -e /dev/shm/hvlab-ready
      interval: 3s
      timeout: 30s
      retries: 5
      start_period: 300s
    working_dir: /var/lib/hvlab
    environment:
      HVLAB_API: http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.2:8480,http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.3:8480,http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.4:8480
      HVLAB_COMPOSE_PROJECT: ${COMPOSE_PROJECT_NAME:-hvlab}
      HVLAB_TOKEN: ${HVLAB_TOKEN:-}
      HVLAB_TOKEN_FILE: /var/lib/hvlab/secret/api-token
      HVLAB_FILE_FORMAT: '2'
      HVLAB_VM_SWITCH: /var/lib/hvlab/vm-switch
      HVLAB_LAB_FOLDER: /var/lib/hvlab/lab-folder
    ports: ['127.0.0.1:${HVLAB_CONSOLE_PORT:-8490}:8490']
    depends_on:
      c1: {condition: service_healthy}
      c2: {condition: service_healthy}
      c3: {condition: service_healthy}
      node1: {condition: service_started}
      node2: {condition: service_started}
      node3: {condition: service_started}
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
      HVLAB_API: http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.2:8480,http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.3:8480,http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.4:8480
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
      HVLAB_API: http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.2:8480,http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.3:8480,http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.4:8480
      HVLAB_TOKEN: ${HVLAB_TOKEN:-}
      HVLAB_TOKEN_FILE: /var/lib/hvlab/secret/api-token
    depends_on:
      c1: {condition: service_started}
      c2: {condition: service_started}
      c3: {condition: service_started}
      node1: {condition: service_started}
      node2: {condition: service_started}
      node3: {condition: service_started}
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
      HVLAB_API: http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.2:8480,http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.3:8480,http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.4:8480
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
    environment:
      HVLAB_API: http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.2:8480,http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.3:8480,http://${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.4:8480
      HVLAB_LAB_OPERATORS_PREFIX: ${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}
      HVLAB_LAB_STORE_PREFIX: ${HVLAB_LAB_STORE_PREFIX:-10.198.77}
      HVLAB_MANAGEMENT_PREFIX: ${HVLAB_MANAGEMENT_PREFIX:-10.0.1}
      HVLAB_MIGRATION_PREFIX: ${HVLAB_MIGRATION_PREFIX:-10.0.2}
      HVLAB_TOPOLOGY_FILE: topology.etcd.yaml
      HVLAB_TOPOLOGY: &id001 |
        name: containers
        networks:
          management: {subnet: 10.0.1.0/24, gateway: true}
          migration: {subnet: 10.0.2.0/24}
        nodes:
          node1: {memory: 2GiB, switches: [external]}
          node2: {memory: 2GiB, switches: [external]}
          node3: {memory: 2GiB, switches: [external]}
        store: etcd
        coordinators: {c1: {}, c2: {}, c3: {}}
        vms:
          web01:
            memory: 128MiB
            node: node1
            workload: service
            switch: external
          db01:
            memory: 256MiB
            node: node2
            workload: hotspot:rate=8MB/s,set=32MiB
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
        HVLAB_TOPOLOGY_FILE: topology.etcd.yaml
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
  lab.operators:
    ipam:
      config:
      - subnet: ${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.0/24
        gateway: ${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.1
        ip_range: ${HVLAB_LAB_OPERATORS_PREFIX:-10.199.77}.128/25
  lab.store:
    internal: true
    driver_opts: {com.docker.network.bridge.inhibit_ipv4: 'true'}
    ipam:
      config:
      - subnet: ${HVLAB_LAB_STORE_PREFIX:-10.198.77}.0/24
        ip_range: ${HVLAB_LAB_STORE_PREFIX:-10.198.77}.128/25

volumes:
  c1: {}
  c2: {}
  c3: {}
  node1: {}
  node2: {}
  node3: {}
  e1: {}
  e2: {}
  e3: {}
  cluster_secret: {}
  console: {}
  vm_switch: {}
  lab_folder: {}
