{{- if .Values.dataCentres }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ include "holdfast.spare" . }}
  selector:
    matchLabels: {{- include "holdfast.nodeLabels" . | nindent 6 }}
{{- end }}
