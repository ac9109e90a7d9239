{{- $labels := merge (include "holdfast.labels" . | fromYaml) .Values.monitoring.labels }}
{{- if and .Values.dataCentres .Values.monitoring.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels: {{- include "holdfast.nodeLabels" . | nindent 6 }}
  endpoints:
    - port: metrics
      interval: 15s
      relabelings:
        - {targetLabel: job, replacement: holdfast/{{ .Release.Namespace }}/{{ .Release.Name }}}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name }}
  labels: {{ toJson $labels }}
spec: {{- .Files.Get "monitoring/alerts.yml" | replace "docs/runbooks.md" (.Values.monitoring.runbooksUrl | default "docs/runbooks.md") | nindent 2 }}
{{- end }}
{{- if and .Values.dataCentres .Values.monitoring.dashboards }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-dashboards
  labels: {{ merge (dict "grafana_dashboard" "1") $labels | toJson }}
data:
  {{- range $path, $_ := .Files.Glob "monitoring/dashboards/*.json" }}
  holdfast-{{ base $path }}: {{ $.Files.Get $path | quote }}
  {{- end }}
{{- end }}
