{{- if and .Values.dataCentres .Values.certManager.enabled }}
{{- $issuer := .Values.certManager.issuerRef | default (dict "name" (print .Release.Name "-ca")) }}
{{- if not .Values.certManager.issuerRef }}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: {{ .Release.Name }}-self-signed}
spec: {selfSigned: {}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: {{ .Release.Name }}-ca}
spec:
  isCA: true
  commonName: {{ .Values.cluster.name }} authority
  duration: 87600h
  renewBefore: 2160h
  # Devices trust this key.
  privateKey: {algorithm: ECDSA, size: 256, encoding: PKCS8, rotationPolicy: Never}
  secretName: {{ .Release.Name }}-ca
  issuerRef: {name: {{ .Release.Name }}-self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: {{ .Release.Name }}-ca}
spec: {ca: {secretName: {{ .Release.Name }}-ca}}
{{- end }}
{{- $operator := dict "name" (print .Release.Name "-operator") }}
{{- range append (include "holdfast.nodes" . | fromJsonArray) $operator }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ .name }}
  labels: {{- include "holdfast.labels" $ | nindent 4 }}
spec:
  secretName: {{ .name }}-tls
  issuerRef: {{ toJson $issuer }}
  commonName: {{ .name }}
  # Renewed before the alert at 30 days.
  duration: 4320h
  renewBefore: 1440h
  # Backups are signed with these keys, which needs P-256 in PKCS #8.
  privateKey: {algorithm: ECDSA, size: 256, encoding: PKCS8, rotationPolicy: Always}
  {{- if .dc }}
  uris: ["spiffe://{{ $.Values.cluster.name }}/node/{{ .name }}"]
  subject: {organizationalUnits: [{{ .dc | quote }}]}
  dnsNames: {{ concat (list .host (printf "%s.%s.svc" $.Release.Name $.Release.Namespace)) $.Values.service.hosts | toJson }}
  usages: [digital signature, server auth, client auth]
  {{- else }}
  uris: ["spiffe://{{ $.Values.cluster.name }}/operator/{{ .name }}"]
  usages: [digital signature, client auth]
  {{- end }}
{{- end }}
{{- end }}
