# On the operator network, the name `api` resolves to all coordinators.
global:
  scrape_interval: 2s
scrape_configs:
- job_name: hvlab
  proxy_url: http://127.0.0.1:19091  # the service monitoring adds the read-only token
  dns_sd_configs:
  - names: [api]
    type: A
    port: 8480
    refresh_interval: 5s
