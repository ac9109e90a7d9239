# For development: one small node, which guarantees nothing.
dataCentres:
  - {name: dev, zone: linux, replicas: 1}
zoneLabel: kubernetes.io/os
cluster: {allowSingleDc: true}
certManager: {enabled: true}
settings:
  registration: {mode: open}
  memory: {block_cache_mib: 16, write_buffer_mib: 8}
storage: {size: 5Gi}
resources:
  requests: {cpu: 100m, memory: 256Mi}
networkPolicy: {enabled: false}
