# docs/operating/kubernetes.md explains the installation.

image:
  # Push the image of `make release` to your registry.
  repository: holdfast
  # Default: the version of the chart's application.
  tag: ""
  pullSecrets: []

# One StatefulSet each, bound to the machines whose label `zoneLabel` has the value `zone`. Optional: `role: witness`.
# An empty list installs only verifiers.
dataCentres:
  - {name: a, zone: zone-a, replicas: 1}
  - {name: b, zone: zone-b, replicas: 1}
  - {name: c, zone: zone-c, replicas: 1}
zoneLabel: topology.kubernetes.io/zone

# Fixed at the first installation.
cluster:
  # The name in all certificates.
  name: holdfast
  # Wallet groups to start with; 0: as many as the nodes need.
  walletGroups: 0
  # Residency region of the wallets.
  region: 0
  # Accept that the loss of one data centre can stop the cluster and lose acknowledged writes.
  allowSingleDc: false

# Tables of deploy/config.example.toml, for all nodes. The chart sets addresses and paths.
settings:
  status_page:
    probe_s: 60

# The Secret RELEASE-keys must have epoch.key and registration.token. Without cert-manager, there must also be a Secret
# RELEASE-operator-tls and one POD-tls for each pod, with ca.crt, tls.crt and tls.key.
certManager:
  enabled: false
  # An issuer that adds ca.crt, as CA issuers do. Default: a new authority in the Secret RELEASE-ca.
  issuerRef: {}

# A Secret of the type kubernetes.io/tls with a publicly trusted certificate, for browsers and phones. Its names must
# lead to the Service, and must not be in `service.hosts`.
publicCertificateSecret: ""

# For clients and operators. It has to pass TLS through.
service:
  type: ClusterIP
  annotations: {}
  # Its public names, for the certificates from cert-manager.
  hosts: []

storage:
  # A later change needs the steps in docs/operating/kubernetes.md.
  size: 100Gi
  # Default: that of the Kubernetes cluster. Its volumes must stay within the zone of their pod.
  className: ""

# The volume for restore drills, without its name. Default: an emptyDir on the machine's root disk, of which a drill
# leaves a fifth free. Give it no sizeLimit, which a node cannot see. examples/production.yaml has a volume of its own.
drillVolume: {}

# The Deployment RELEASE-operator, in which operators run the commands that connect to single pods. It has the Secret
# RELEASE-operator-tls, and the nodes' service account, environment, extra volumes and memory limit.
operatorPod: true

# True where pods have IPv6 addresses, also beside IPv4.
ipv6: false
# The service account of the nodes, for a login at Vault or at the bucket's cloud. Default: that of the namespace.
serviceAccountName: ""

resources:
  requests: {cpu: "1", memory: 1Gi}
  limits: {memory: 2Gi}
tolerations: []
# Sources of environment variables, such as a Secret with the credentials of the backup bucket.
envFrom: []
# For a backup directory that all pods share, private authorities, or the token of the service account.
extraVolumes: []
extraVolumeMounts: []

networkPolicy:
  enabled: true
  # Peers that may reach the public port. Default: all.
  clients: []
  # Peers that may read the metrics.
  monitoring:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: monitoring}
  # Further egress rules: for buckets, Vault, identity providers, cosigners, issuers of status lists, and traces.
  egress: []

monitoring:
  # These two need the Prometheus Operator.
  serviceMonitor: false
  alerts: false
  # The URL of your copy of docs/runbooks.md. Without it, alerts name their runbooks by that path.
  runbooksUrl: ""
  # A ConfigMap for the sidecar of Grafana.
  dashboards: false
  # Labels by which Prometheus and Grafana select all three.
  labels: {}

# docs/operating/verifier.md explains verifiers. They also obey image, ipv6, tolerations, zoneLabel, monitoring,
# networkPolicy.enabled and networkPolicy.monitoring.
verifier:
  enabled: false
  replicas: 2
  # The URL under which wallets and callers reach the Service RELEASE-verifier. Required.
  publicUrl: ""
  # Tables of deploy/verifier.example.toml. The chart sets addresses, peers, TLS and the cache's directory.
  settings: {}
  # A Secret with the files that the settings name, by their keys: anchors, tokens, the access certificate. Required.
  filesSecret: ""
  # A Secret with tls.crt, tls.key and ca.crt, for the public name and *.RELEASE-verifiers.NAMESPACE.svc. Without it,
  # verifiers speak plain HTTP, also to each other, and a proxy in front of the Service must end TLS.
  tlsSecret: ""
  service: {type: ClusterIP, annotations: {}}
  # The cache of each pod.
  storage: {size: 1Gi, className: ""}
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 768Mi}
  # Sources of environment variables, such as HTTPS_PROXY.
  envFrom: []
  networkPolicy:
    # Peers that may reach the Service. Default: all.
    clients: []
    # Egress rules for the origins of lists.
    egress:
      - ports: [{port: 443}]
