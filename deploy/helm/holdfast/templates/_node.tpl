{{- /* The config.toml of a node. Takes a list of the root context and the node. */}}
{{- define "holdfast.config" -}}
{{- $values := (first .).Values }}
{{- $node := last . }}
{{- $nodes := include "holdfast.nodes" (first .) | fromJsonArray }}
{{- $any := ternary "[::]" "0.0.0.0" (default false $values.ipv6) }}
{{- $seeds := list }}
{{- range $nodes }}{{ if ne .name $node.name }}{{ $seeds = append $seeds (print .host ":7601") }}{{ end }}{{ end }}
{{- $tls := print "/etc/holdfast/tls/" $node.name }}
{{- $own := dict
  "listen" (dict "public" (print $any ":7600") "peer" (print $any ":7601") "metrics" (print $any ":7602"))
  "advertise" (dict "public" (print "https://" $node.host ":7600") "peer" (print $node.host ":7601"))
  "tls" (dict "ca" (print $tls "/ca.crt") "cert" (print $tls "/tls.crt") "key" (print $tls "/tls.key"))
  "epoch_key" (dict "file" (dig "epoch_key" "file" "/etc/holdfast/keys/epoch.key" $values.settings))
  "registration" (dict "token_file" "/etc/holdfast/keys/registration.token") }}
{{- if $values.publicCertificateSecret }}
{{- $_ := set $own.tls "public_cert" "/etc/holdfast/tls/public/tls.crt" }}
{{- $_ := set $own.tls "public_cert_key" "/etc/holdfast/tls/public/tls.key" }}
{{- end -}}
role = "{{ $node.role }}"
data_dir = "/var/lib/holdfast/data"
seeds = {{ toJson $seeds }}
{{- /* toToml would write whole numbers as floats. */}}
{{- range $table, $settings := mergeOverwrite (deepCopy $values.settings) $own }}
{{- range $key, $value := $settings }}
{{ $table }}.{{ $key }} = {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{- /* A pod carries its settings, so a later release cannot change them. Takes the root context and a list of nodes. */}}
{{- define "holdfast.nodeAnnotations" -}}
{{- range $number, $node := last . }}
holdfast/config-{{ $number }}: | {{- include "holdfast.config" (list (first $) $node) | nindent 2 }}
{{- end }}
{{- end }}

{{- /* The settings and the files that they name. Takes the same list as the annotations. */}}
{{- define "holdfast.nodeVolumes" -}}
{{- $root := first . -}}
- name: config
  downwardAPI:
    items:
      {{- range $number, $node := last . }}
      - {path: {{ $node.name }}.toml, fieldRef: {fieldPath: "metadata.annotations['holdfast/config-{{ $number }}']"}}
      {{- end }}
- {name: keys, secret: {secretName: {{ $root.Release.Name }}-keys, defaultMode: 288}}
# All pods of a StatefulSet have the same volumes, and a subPath would miss renewals. 288 is mode 0440.
- name: tls
  projected:
    defaultMode: 288
    sources:
      {{- range $number, $node := last . }}
      - secret:
          name: {{ $node.name }}-tls
          {{- /* A pod can outlive the later pods of its StatefulSet, and their Secrets. */}}
          optional: {{ gt $number 0 }}
          items:
            {{- range list "ca.crt" "tls.crt" "tls.key" }}
            - {key: {{ . }}, path: {{ $node.name }}/{{ . }}}
            {{- end }}
      {{- end }}
      {{- with $root.Values.publicCertificateSecret }}
      - secret:
          name: {{ . | quote }}
          items: [{key: tls.crt, path: public/tls.crt}, {key: tls.key, path: public/tls.key}]
      {{- end }}
{{- range $root.Values.extraVolumes }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{- define "holdfast.nodeMounts" -}}
- {name: config, mountPath: /etc/holdfast/config, readOnly: true}
- {name: keys, mountPath: /etc/holdfast/keys, readOnly: true}
- {name: tls, mountPath: /etc/holdfast/tls, readOnly: true}
{{- range .Values.extraVolumeMounts }}
- {{ toJson . }}
{{- end }}
{{- end }}
