# Three verifiers and no node, as a business runs them: docs/operating/verifier.md.
dataCentres: []
verifier:
  enabled: true
  replicas: 3
  publicUrl: https://verifier.example.org
  service: {type: LoadBalancer}
  tlsSecret: verifier-tls
  # Has the five files below.
  filesSecret: verifier-files
  settings:
    identity: {cert: access.pem, key: access.key}
    callers: {shop: shop.token}
    cache: {offline_s: 3600}
    crl_origins: ["https://crl.issuer.example"]
    anchors:
      - {file: issuer-ca.pem, types: ["urn:eudi:pid:1"]}
    origins:
      - {url: "https://status.issuer.example", notice_token: notice.token}
monitoring: {serviceMonitor: true, alerts: true, labels: {release: prometheus}}
