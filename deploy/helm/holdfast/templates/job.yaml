{{- if .Values.dataCentres }}
{{- $nodes := include "holdfast.nodes" . | fromJsonArray }}
{{- $endpoints := list }}
{{- range $nodes }}{{ $endpoints = append $endpoints (print "https://" .host ":7600") }}{{ end -}}
# Bootstraps the cluster, and lets new pods join. Not a hook: `helm --wait` runs those only once the pods are ready.
apiVersion: batch/v1
kind: Job
metadata:
  # A Job cannot be changed, so other values make a new one.
  name: {{ .Release.Name }}-form-{{ list (omit .Values "verifier") .Chart.Version | toJson | sha256sum | trunc 8 }}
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
          {{- include "holdfast.container" . | nindent 10 }}
          args:
            - admin
            - form
            - --endpoints={{ join "," $endpoints }}
            - --ca=/operator/ca.crt
            - --cert=/operator/tls.crt
            - --key=/operator/tls.key
            {{- with .Values.cluster.walletGroups }}
            - --wallet-groups={{ . }}
            {{- end }}
            - --region={{ .Values.cluster.region }}
            {{- if .Values.cluster.allowSingleDc }}
            - --allow-single-dc
            {{- end }}
            {{- range $nodes }}
            - {{ .host }}:7601
            {{- end }}
          resources: {requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 128Mi}}
          volumeMounts:
            - {name: operator, mountPath: /operator, readOnly: true}
      volumes:
        - {name: operator, secret: {secretName: {{ .Release.Name }}-operator-tls, defaultMode: 288}}
{{- end }}
