apiVersion: 1
datasources:
- name: Prometheus
  uid: hvlab
  type: prometheus
  access: proxy
  url: http://127.0.0.1:19090
  isDefault: true
  jsonData: {timeInterval: 2s}
