# Prometheus and Grafana as an add-on to any lab in this folder:
#
#   docker compose --project-name hvlab --file compose/compose.yaml \
#       --file compose/compose.monitoring.yaml up --detach
#
# The dashboard is at http://127.0.0.1:3000. Log in to the console first, in the same browser.
services:
  # The only way to the other two, which listen on its loopback address. It checks the login.
  monitoring:
    image: ${HVLAB_IMAGE:-hvlab}
    pull_policy: never
    command: [lab.console_host.monitoring_proxy]
    init: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    networks: [lab.operators]
    ports:
    - 127.0.0.1:${HVLAB_PROMETHEUS_PORT:-9090}:9090
    - 127.0.0.1:${HVLAB_GRAFANA_PORT:-3000}:3000
    sysctls: {net.ipv4.ip_default_ttl: 1}  # no answer leaves the host
    environment:
      HVLAB_TOKEN: ${HVLAB_TOKEN:-}
      HVLAB_TOKEN_FILE: /var/lib/hvlab/secret/api-token
    volumes:
    - console:/var/lib/hvlab:ro
    - cluster_secret:/var/lib/hvlab/secret:ro
    depends_on: [console]  # it starts once a coordinator has created the tokens
  prometheus:
    image: ${HVLAB_PROMETHEUS_IMAGE:-prom/prometheus:v3.5.0}
    entrypoint: [prometheus]
    command:
    - --config.file=/etc/prometheus/prometheus.yml
    - --storage.tsdb.path=/prometheus
    - --storage.tsdb.retention.time=7d
    - --web.listen-address=127.0.0.1:19090
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    network_mode: service:monitoring
    volumes:
    - ./monitoring/prometheus.yaml:/etc/prometheus/prometheus.yml:ro
    - prometheus:/prometheus
  grafana:
    image: ${HVLAB_GRAFANA_IMAGE:-grafana/grafana:12.1.1}
    environment:
      GF_ANALYTICS_CHECK_FOR_PLUGIN_UPDATES: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/hvlab.json
      GF_LIVE_MAX_CONNECTIONS: "0"  # the proxy carries no websockets
      GF_SECURITY_DISABLE_INITIAL_ADMIN_CREATION: "true"
      GF_SERVER_HTTP_ADDR: 127.0.0.1
      GF_SERVER_HTTP_PORT: "13000"
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    network_mode: service:monitoring
    volumes:
    - ./monitoring/datasource.yaml:/etc/grafana/provisioning/datasources/hvlab.yaml:ro
    - ./monitoring/dashboards.yaml:/etc/grafana/provisioning/dashboards/hvlab.yaml:ro
    - ./monitoring/dashboard.json:/etc/grafana/dashboards/hvlab.json:ro
volumes:
  prometheus: {}
