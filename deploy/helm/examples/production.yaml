# Nine nodes with cert-manager, the Prometheus Operator, and backups in a bucket.
dataCentres:
  - {name: a, zone: zone-a, replicas: 3}
  - {name: b, zone: zone-b, replicas: 3}
  - {name: c, zone: zone-c, replicas: 3}
certManager: {enabled: true}
service: {type: LoadBalancer, hosts: [wallets.example.org]}
# For api.wallets.example.org, which leads to the same Service.
publicCertificateSecret: wallets-public-tls
# Size storage, drillVolume and resources for your wallets: see docs/operating/capacity.md.
storage: {size: 1500Gi, className: ssd}
drillVolume:
  ephemeral:
    volumeClaimTemplate:
      spec: {accessModes: [ReadWriteOnce], storageClassName: ssd, resources: {requests: {storage: 200Gi}}}
resources:
  requests: {cpu: "4", memory: 8Gi}
  limits: {memory: 8Gi}
settings:
  listen: {allowed_origins: ["https://app.example.org"]}
  memory: {block_cache_mib: 4096}
  # Erasures become final within 28 days, and backups stay usable for 7 to 28.
  rotation: {every_s: 1814400, keep_s: 604800}
  backup: {to: "s3://wallet-backups/production", journal_to: "s3://wallet-journal/production"}
envFrom:
  - secretRef: {name: backup-bucket}
networkPolicy:
  egress:
    - {to: [{ipBlock: {cidr: 192.0.2.0/24}}], ports: [{port: 443}]}
monitoring: {serviceMonitor: true, alerts: true, dashboards: true, labels: {release: prometheus}}
