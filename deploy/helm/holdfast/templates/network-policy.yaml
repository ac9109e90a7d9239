{{- if and .Values.dataCentres .Values.networkPolicy.enabled }}
{{- $own := dict "podSelector" (dict "matchLabels" (include "holdfast.labels" . | fromYaml)) }}
{{- $nodes := dict "podSelector" (dict "matchLabels" (include "holdfast.nodeLabels" . | fromYaml)) -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  podSelector: {{ toJson $own.podSelector }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: 7600}]
      {{- with .Values.networkPolicy.clients }}
      from: {{ toJson (append . $own) }}
      {{- end }}
    - ports: [{port: 7601}]
      from: [{{ toJson $nodes }}]
    {{- with .Values.networkPolicy.monitoring }}
    - ports: [{port: 7602}]
      from: {{ toJson . }}
    {{- end }}
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - ports: [{port: 7600}, {port: 7601}]
      to: [{{ toJson $nodes }}]
    {{- range .Values.networkPolicy.egress }}
    - {{ toJson . }}
    {{- end }}
{{- end }}
