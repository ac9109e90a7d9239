# Three nodes in the zones zone-a, zone-b and zone-c. Their names have the namespace, so it is fixed.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: holdfast
resources: [holdfast.yaml]
