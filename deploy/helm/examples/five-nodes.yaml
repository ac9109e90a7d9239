# Survives the loss of any two nodes, or of one zone.
dataCentres:
  - {name: a, zone: zone-a, replicas: 2}
  - {name: b, zone: zone-b, replicas: 2}
  - {name: c, zone: zone-c, replicas: 1}
