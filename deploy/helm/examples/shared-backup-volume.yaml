# Backups in a volume that all pods mount, and clients from one namespace only.
settings:
  backup: {to: /backups, journal_to: /backups}
extraVolumes:
  - {name: backups, persistentVolumeClaim: {claimName: backups}}
extraVolumeMounts:
  - {name: backups, mountPath: /backups}
networkPolicy:
  clients:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: wallet-back-end}
