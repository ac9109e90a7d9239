{{- /* Pods of earlier charts read their settings from a ConfigMap. It stays unchanged while such a pod exists. */}}
{{- range $name := list .Release.Name (print .Release.Name "-verifier") }}
{{- with lookup "v1" "ConfigMap" $.Release.Namespace $name }}
{{- $isMounted := false }}
{{- range (lookup "v1" "Pod" $.Release.Namespace "").items }}
{{- if eq (dig "labels" "app.kubernetes.io/instance" "" .metadata) $.Release.Name }}
{{- range $volume := .spec.volumes }}
{{- range dig "projected" "sources" (list $volume) $volume }}
{{- if and (eq $volume.name "config") (eq (dig "configMap" "name" "" .) $name) }}{{ $isMounted = true }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- if $isMounted }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ $name }}, labels: {{ toJson .metadata.labels }}}
data: {{ toJson .data }}
{{- end }}
{{- end }}
{{- end }}
