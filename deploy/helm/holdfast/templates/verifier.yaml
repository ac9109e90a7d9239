{{- define "holdfast.verifierSettings" }}
{{- $verifier := .Values.verifier }}
{{- $any := ternary "[::]" "0.0.0.0" .Values.ipv6 }}
{{- $own := dict "cache" (dict "directory" "/var/lib/holdfast-verifier") }}
{{- if $verifier.tlsSecret }}
{{- $_ := set $own "tls" (dict "cert" "tls/tls.crt" "key" "tls/tls.key") }}
{{- $_ := set $own "peers" (dict "ca" "tls/ca.crt") }}
{{- end -}}
listen = "{{ $any }}:7700"
metrics_listen = "{{ $any }}:7701"
public_url = {{ required "verifier.publicUrl: name the URL under which wallets reach the verifiers" $verifier.publicUrl | toJson }}
behind_proxy = {{ not $verifier.tlsSecret }}
{{- range $name, $value := pick $verifier.settings "barred" "crl_origins" }}
{{ $name }} = {{ toJson $value }}
{{- end }}
{{- $tables := omit (deepCopy $verifier.settings) "barred" "crl_origins" }}
{{- /* toToml would write whole numbers as floats. */}}
{{- range $name, $value := mergeOverwrite (dict "log" (dict "format" "json")) $tables $own }}
{{- range ternary $value (list $value) (kindIs "slice" $value) }}
{{ printf (ternary "[[%s]]" "[%s]" (kindIs "slice" $value)) $name }}
{{- range $key, $setting := . }}
{{ toJson $key }} = {{ toJson $setting }}
{{- end }}
{{- end }}
{{- end }}
[peers.urls]
{{- range until (int $verifier.replicas) }}
{{- $pod := printf "%s-verifier-%d" $.Release.Name . }}
{{ toJson $pod }} = "http{{ if $verifier.tlsSecret }}s{{ end }}://{{ $pod }}.{{ $.Release.Name }}-verifiers.{{ $.Release.Namespace }}.svc:7700"
{{- end }}
{{- end }}

{{- if .Values.verifier.enabled }}
{{- $verifier := .Values.verifier }}
{{- $name := print .Release.Name "-verifier" }}
{{- $labels := include "holdfast.verifierLabels" . | fromYaml }}
{{- $selector := dict "matchLabels" $labels }}
{{- $settings := include "holdfast.verifierSettings" . }}
{{- if and (ne $verifier.service.type "ClusterIP") (not $verifier.tlsSecret) }}
{{- fail "verifier.service.type: this Service would carry tokens and claims in plain HTTP; set verifier.tlsSecret" }}
{{- end }}
---
# The names of the pods, for sessions and notices that arrive at another pod.
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}s, labels: {{ toJson $labels }}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ toJson $labels }}
  ports:
    - {name: public, port: 7700}
    - {name: metrics, port: 7701}
---
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}, labels: {{ toJson $labels }}, annotations: {{ toJson $verifier.service.annotations }}}
spec:
  type: {{ $verifier.service.type }}
  {{- if ne $verifier.service.type "ClusterIP" }}
  # Keeps the addresses of clients, by which verifiers limit them.
  externalTrafficPolicy: Local
  {{- end }}
  selector: {{ toJson $labels }}
  ports:
    - {name: public, port: {{ if $verifier.tlsSecret }}443{{ else }}80{{ end }}, targetPort: public}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: {{ $name }}, labels: {{ toJson $labels }}}
spec:
  serviceName: {{ $name }}s
  replicas: {{ $verifier.replicas }}
  podManagementPolicy: Parallel
  selector: {{ toJson $selector }}
  template:
    metadata:
      labels: {{ toJson $labels }}
      # Other settings or peers restart the pods, one after the other.
      annotations:
        holdfast/settings: | {{- $settings | nindent 10 }}
    spec: {{- include "holdfast.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ add 30 (int (dig "limits" "drain_s" 60 $verifier.settings)) }}
      topologySpreadConstraints:
        {{- range list .Values.zoneLabel "kubernetes.io/hostname" | uniq }}
        - {topologyKey: {{ . }}, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway, labelSelector: {{ toJson $selector }}}
        {{- end }}
      containers:
        - name: verifier
          {{- include "holdfast.container" . | nindent 10 }}
          args: [verifier, --config, /etc/holdfast-verifier/verifier.toml]
          env:
            - name: HOLDFAST_INSTANCE
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          {{- with $verifier.envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          ports:
            - {name: public, containerPort: 7700}
            - {name: metrics, containerPort: 7701}
          startupProbe: {httpGet: {path: /livez, port: metrics}, periodSeconds: 2, failureThreshold: 60}
          livenessProbe: {httpGet: {path: /livez, port: metrics}, timeoutSeconds: 5}
          readinessProbe: {httpGet: {path: /readyz, port: metrics}, periodSeconds: 2, timeoutSeconds: 2}
          # The Service drops the pod meanwhile.
          lifecycle: {preStop: {sleep: {seconds: 5}}}
          resources: {{ toJson $verifier.resources }}
          volumeMounts:
            - {name: cache, mountPath: /var/lib/holdfast-verifier}
            - {name: config, mountPath: /etc/holdfast-verifier, readOnly: true}
      volumes:
        # One directory, because the settings name files relative to their own. 288 is mode 0440.
        - name: config
          projected:
            defaultMode: 288
            sources:
              - downwardAPI:
                  items: [{path: verifier.toml, fieldRef: {fieldPath: "metadata.annotations['holdfast/settings']"}}]
              - secret: {name: {{ required "verifier.filesSecret: name the Secret with anchors and tokens" $verifier.filesSecret | quote }}}
              {{- with $verifier.tlsSecret }}
              - secret:
                  name: {{ . | quote }}
                  items: [{key: tls.crt, path: tls/tls.crt}, {key: tls.key, path: tls/tls.key}, {key: ca.crt, path: tls/ca.crt}]
              {{- end }}
  volumeClaimTemplates:
    - metadata: {name: cache}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $verifier.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources: {requests: {storage: {{ $verifier.storage.size }}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: {{ $name }}, labels: {{ toJson $labels }}}
spec: {maxUnavailable: 1, selector: {{ toJson $selector }}}
{{- if .Values.networkPolicy.enabled }}
{{- $peers := dict "podSelector" $selector }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: {{ $name }}, labels: {{ toJson $labels }}}
spec:
  podSelector: {{ toJson $selector }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: 7700}]
      {{- with $verifier.networkPolicy.clients }}
      from: {{ toJson (append . $peers) }}
      {{- end }}
    {{- with .Values.networkPolicy.monitoring }}
    - ports: [{port: 7701}]
      from: {{ toJson . }}
    {{- end }}
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - ports: [{port: 7700}]
      to: [{{ toJson $peers }}]
    {{- range $verifier.networkPolicy.egress }}
    - {{ toJson . }}
    {{- end }}
{{- end }}
{{- if .Values.monitoring.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {name: {{ $name }}, labels: {{ merge (deepCopy $labels) .Values.monitoring.labels | toJson }}}
spec:
  selector: {{ toJson $selector }}
  endpoints:
    - port: metrics
      interval: 15s
      relabelings:
        - {targetLabel: job, replacement: holdfast-verifier/{{ .Release.Namespace }}/{{ .Release.Name }}}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- end }}
