# Two data centres serve. The third one only votes, so that the loss of either does not stop writes.
dataCentres:
  - {name: north, zone: zone-a, replicas: 2}
  - {name: south, zone: zone-b, replicas: 2}
  - {name: third, zone: zone-c, replicas: 1, role: witness}
certManager:
  enabled: true
  issuerRef: {name: wallets, kind: ClusterIssuer}
