{{- /* `helm upgrade --reuse-values` may lack the default of operatorPod. */}}
{{- if and .Values.dataCentres (ne (toString .Values.operatorPod) "false") }}
{{- $labels := set (include "holdfast.labels" . | fromYaml) "app.kubernetes.io/component" "operator" }}
{{- /* An outage needs this pod, so it leaves a dead machine at once, not after five minutes. */}}
{{- $tolerations := .Values.tolerations | default list }}
{{- range list "not-ready" "unreachable" }}
{{- $tolerations = prepend $tolerations (dict "key" (print "node.kubernetes.io/" .) "operator" "Exists" "effect" "NoExecute" "tolerationSeconds" 1) }}
{{- end -}}
# The place for commands that connect to single pods: `kubectl exec deployment/NAME -- holdfast doctor`.
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ .Release.Name }}-operator, labels: {{ toJson $labels }}}
spec:
  selector: {matchLabels: {{ toJson $labels }}}
  template:
    metadata: {labels: {{ toJson $labels }}}
    spec: {{- include "holdfast.pod" (dict "Values" (dict "image" .Values.image "tolerations" $tolerations)) | nindent 6 }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      containers:
        - name: holdfast
          {{- include "holdfast.container" . | nindent 10 }}
          args: [idle]
          workingDir: /tmp
          env: {{- include "holdfast.operatorEnv" . | nindent 12 }}
          envFrom: {{ toJson .Values.envFrom }}
          resources:
            requests: {cpu: 10m, memory: 64Mi}
            limits: {{ pick (dig "limits" dict (.Values.resources | default dict) | default dict) "memory" | toJson }}
          volumeMounts:
            - {name: operator, mountPath: /operator, readOnly: true}
            - {name: drills, mountPath: /tmp}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - {{ include "holdfast.operatorVolume" . }}
        - {name: drills, emptyDir: {}}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
{{- end }}
