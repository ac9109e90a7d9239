# Your image and your zones. Create the secrets first: docs/operating/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../base]
images:
  - {name: holdfast, newName: registry.example.org/holdfast}
patches:
  - target: {kind: StatefulSet, name: holdfast-a}
    patch: '[{"op": "replace", "path": "/spec/template/spec/nodeSelector/topology.kubernetes.io~1zone", "value": "north"}]'
  - target: {kind: StatefulSet, name: holdfast-b}
    patch: '[{"op": "replace", "path": "/spec/template/spec/nodeSelector/topology.kubernetes.io~1zone", "value": "south"}]'
  - target: {kind: StatefulSet, name: holdfast-c}
    patch: '[{"op": "replace", "path": "/spec/template/spec/nodeSelector/topology.kubernetes.io~1zone", "value": "west"}]'
