{{- define "holdfast.labels" -}}
app.kubernetes.io/name: holdfast
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "holdfast.nodeLabels" -}}
{{ include "holdfast.labels" . }}
app.kubernetes.io/component: node
{{- end }}

{{- /* Another name, so that no selector of the nodes matches a verifier. */}}
{{- define "holdfast.verifierLabels" -}}
app.kubernetes.io/name: holdfast-verifier
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "holdfast.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- /* All nodes as a JSON list: name, host, data centre, role. */}}
{{- define "holdfast.nodes" -}}
{{- $nodes := list }}
{{- range $dc := .Values.dataCentres }}
{{- range $number := until (int $dc.replicas) }}
{{- $name := printf "%s-%s-%d" $.Release.Name $dc.name $number }}
{{- $host := printf "%s.%s-nodes.%s.svc" $name $.Release.Name $.Release.Namespace }}
{{- $nodes = append $nodes (dict "name" $name "host" $host "dc" $dc.name "role" ($dc.role | default "data")) }}
{{- end }}
{{- end }}
{{- toJson $nodes }}
{{- end }}

{{- /* Refuses data centres that break the zero-loss rule. */}}
{{- define "holdfast.check" -}}
{{- $count := len (include "holdfast.nodes" . | fromJsonArray) }}
{{- if not (or $count .Values.verifier.enabled) }}{{ fail "dataCentres: name one, or set verifier.enabled" }}{{ end }}
{{- if gt $count 32 }}{{ fail "dataCentres: a cluster has at most 32 nodes" }}{{ end }}
{{- $seen := dict }}
{{- range $dc := .Values.dataCentres }}
{{- range $key := list (print "name " $dc.name) (print "zone " $dc.zone) }}
{{- if hasKey $seen $key }}{{ fail (printf "dataCentres: two have the %s; give each its own" $key) }}{{ end }}
{{- $_ := set $seen $key true }}
{{- end }}
{{- if and (gt (mul (int $dc.replicas) 2) $count) (not $.Values.cluster.allowSingleDc) }}
{{- fail (printf "dataCentres: %s has a majority of the nodes, so its loss could lose acknowledged writes; spread them, or set cluster.allowSingleDc" $dc.name) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The number of nodes that every group can lose: 2 if all have five voters, else 1. */}}
{{- define "holdfast.spare" -}}
{{- $count := len (include "holdfast.nodes" . | fromJsonArray) }}
{{- $usable := 0 }}
{{- range .Values.dataCentres }}{{ $usable = add $usable (min (int .replicas) 2) }}{{ end }}
{{- $hasFive := or (eq $count 5) (eq (int (dig "raft" "replicas" 3 .Values.settings)) 5) }}
{{- if and $hasFive (ge $usable 5) }}2{{ else }}1{{ end }}
{{- end }}

{{- /* The "restricted" Pod Security Standard. Secrets are readable through fsGroup. */}}
{{- define "holdfast.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "holdfast.container" -}}
image: {{ include "holdfast.image" . }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "holdfast.mebibytes" -}}
{{ mul (regexFind "[0-9]+" .) (get (dict "M" 1 "G" 1024 "T" 1048576 "P" 1073741824) (regexFind "[A-Z]" .)) }}
{{- end }}

{{- /* The environment of `holdfast admin`. It names the pods, because the Service has only ready ones. */}}
{{- define "holdfast.operatorEnv" -}}
{{- $endpoints := list }}
{{- range include "holdfast.nodes" . | fromJsonArray }}{{ $endpoints = append $endpoints (print "https://" .host ":7600") }}{{ end -}}
- {name: HOLDFAST_ENDPOINTS, value: {{ join "," $endpoints | quote }}}
- {name: HOLDFAST_CA, value: /operator/ca.crt}
- {name: HOLDFAST_CERT, value: /operator/tls.crt}
- {name: HOLDFAST_KEY, value: /operator/tls.key}
{{- end }}

{{- define "holdfast.operatorVolume" -}}
{name: operator, secret: {secretName: {{ .Release.Name }}-operator-tls, defaultMode: 288}}
{{- end }}

{{- /* A container that runs `admin form`. Further arguments may follow. */}}
{{- define "holdfast.form" -}}
{{ include "holdfast.container" . }}
env: {{- include "holdfast.operatorEnv" . | nindent 2 }}
resources: {requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 128Mi}}
volumeMounts:
  - {name: operator, mountPath: /operator, readOnly: true}
args:
  - admin
  - form
  {{- with .Values.cluster.walletGroups }}
  - --wallet-groups={{ . }}
  {{- end }}
  - --region={{ .Values.cluster.region }}
  {{- if .Values.cluster.allowSingleDc }}
  - --allow-single-dc
  {{- end }}
  {{- range include "holdfast.nodes" . | fromJsonArray }}
  - {{ .host }}:7601
  {{- end }}
{{- end }}
