{{- if .Values.dataCentres }}
# The names of the pods. Nodes need each other to become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {{- include "holdfast.nodeLabels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "holdfast.nodeLabels" . | nindent 4 }}
  ports:
    - {name: public, port: 7600}
    - {name: peer, port: 7601}
    - {name: metrics, port: 7602}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- if ne .Values.service.type "ClusterIP" }}
  # Keeps the addresses of clients, by which nodes limit them.
  externalTrafficPolicy: Local
  {{- end }}
  selector: {{- include "holdfast.nodeLabels" . | nindent 4 }}
    holdfast/role: data
  ports:
    - {name: public, port: 7600}
{{- end }}
