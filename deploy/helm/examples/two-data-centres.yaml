# Loses no acknowledged write with one of them, but stops until operators act: docs/operating/failures.md.
dataCentres:
  - {name: north, zone: zone-a, replicas: 2}
  - {name: south, zone: zone-b, replicas: 2}
