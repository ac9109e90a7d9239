{{- if .Values.dataCentres }}
{{- $form := include "holdfast.form" . -}}
# Bootstraps the cluster, lets new pods join, and fails if a member has no pod.
# Not a hook: `helm --wait` runs those only once the pods are ready.
apiVersion: batch/v1
kind: Job
metadata:
  # A Job cannot be changed, so other values make a new one.
  name: {{ .Release.Name }}-form-{{ list (omit .Values "verifier") .Chart.Version $form | toJson | sha256sum | trunc 8 }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  template:
    metadata:
      labels: {{- include "holdfast.labels" . | nindent 8 }}
        app.kubernetes.io/component: form
    spec: {{- include "holdfast.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: form
          {{- $form | nindent 10 }}
      volumes:
        - {{ include "holdfast.operatorVolume" . }}
{{- end }}
