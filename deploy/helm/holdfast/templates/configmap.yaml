{{- include "holdfast.check" . }}
{{- if .Values.dataCentres }}
{{- $any := ternary "[::]" "0.0.0.0" (default false .Values.ipv6) }}
{{- $nodes := include "holdfast.nodes" . | fromJsonArray -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
data:
  {{- range $node := $nodes }}
  {{- $seeds := list }}
  {{- range $nodes }}{{ if ne .name $node.name }}{{ $seeds = append $seeds (print .host ":7601") }}{{ end }}{{ end }}
  {{- $tls := print "/etc/holdfast/tls/" $node.name }}
  {{- $own := dict
    "listen" (dict "public" (print $any ":7600") "peer" (print $any ":7601") "metrics" (print $any ":7602"))
    "advertise" (dict "public" (print "https://" $node.host ":7600") "peer" (print $node.host ":7601"))
    "tls" (dict "ca" (print $tls "/ca.crt") "cert" (print $tls "/tls.crt") "key" (print $tls "/tls.key"))
    "epoch_key" (dict "file" (dig "epoch_key" "file" "/etc/holdfast/keys/epoch.key" $.Values.settings))
    "registration" (dict "token_file" "/etc/holdfast/keys/registration.token") }}
  {{- if $.Values.publicCertificateSecret }}
  {{- $_ := set $own.tls "public_cert" "/etc/holdfast/tls/public/tls.crt" }}
  {{- $_ := set $own.tls "public_cert_key" "/etc/holdfast/tls/public/tls.key" }}
  {{- end }}
  {{ $node.name }}.toml: |
    role = "{{ $node.role }}"
    data_dir = "/var/lib/holdfast/data"
    seeds = {{ toJson $seeds }}
    {{- /* toToml would write whole numbers as floats. */}}
    {{- range $table, $settings := mergeOverwrite (deepCopy $.Values.settings) $own }}
    {{- range $key, $value := $settings }}
    {{ $table }}.{{ $key }} = {{ toJson $value }}
    {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
