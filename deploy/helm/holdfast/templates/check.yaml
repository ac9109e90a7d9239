{{- if .Values.dataCentres }}
{{- $node := include "holdfast.nodes" . | fromJsonArray | first -}}
# Stops a release before it changes anything, if its image refuses its settings, or if it lacks the pod of a member.
apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-check
  labels: {{- include "holdfast.labels" . | nindent 4 }}
    app.kubernetes.io/component: check
  annotations: {{- include "holdfast.nodeAnnotations" (list . (list $node)) | trim | nindent 4 }}
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec: {{- include "holdfast.pod" . | nindent 2 }}
  {{- with .Values.serviceAccountName }}
  serviceAccountName: {{ . | quote }}
  {{- end }}
  restartPolicy: Never
  containers:
    - name: settings
      {{- include "holdfast.container" . | nindent 6 }}
      args: [node, --check, --config, /etc/holdfast/config/{{ $node.name }}.toml]
      envFrom: {{ toJson .Values.envFrom }}
      resources: {requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 128Mi}}
      volumeMounts: {{- include "holdfast.nodeMounts" . | nindent 8 }}
    - name: members
      {{- include "holdfast.form" . | nindent 6 }}
        - --check
        - --wait=30
  volumes: {{- include "holdfast.nodeVolumes" (list . (list $node)) | nindent 4 }}
    - {{ include "holdfast.operatorVolume" . }}
{{- end }}
