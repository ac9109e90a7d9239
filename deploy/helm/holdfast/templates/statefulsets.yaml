{{- include "holdfast.check" . }}
{{- range $dc := .Values.dataCentres }}
{{- $nodes := list }}
{{- range include "holdfast.nodes" $ | fromJsonArray }}{{ if eq .dc $dc.name }}{{ $nodes = append $nodes . }}{{ end }}{{ end }}
{{- /* Kubernetes would refuse another size only after Helm has applied a part of the release. */}}
{{- with lookup "apps/v1" "StatefulSet" $.Release.Namespace (print $.Release.Name "-" $dc.name) }}
{{- $size := (first .spec.volumeClaimTemplates).spec.resources.requests.storage }}
{{- if ne (include "holdfast.mebibytes" $size) (include "holdfast.mebibytes" $.Values.storage.size) }}
{{- fail (printf "storage.size: %s has %s; follow \"Grow the volumes\" in docs/operating/kubernetes.md" .metadata.name $size) }}
{{- end }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $.Release.Name }}-{{ $dc.name }}
  labels: {{- include "holdfast.labels" $ | nindent 4 }}
spec:
  serviceName: {{ $.Release.Name }}-nodes
  replicas: {{ $dc.replicas }}
  # A pod is ready only with a quorum, so none may wait for another.
  podManagementPolicy: Parallel
  # Rolling updates of several StatefulSets run at once and ignore the disruption budget, which would stop the cluster.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {{- include "holdfast.nodeLabels" $ | nindent 6 }}
      holdfast/data-centre: {{ $dc.name | quote }}
  template:
    metadata:
      labels: {{- include "holdfast.nodeLabels" $ | nindent 8 }}
        holdfast/data-centre: {{ $dc.name | quote }}
        holdfast/role: {{ $dc.role | default "data" }}
      annotations: {{- include "holdfast.nodeAnnotations" (list $ $nodes) | trim | nindent 8 }}
    spec: {{- include "holdfast.pod" $ | nindent 6 }}
      {{- with $.Values.serviceAccountName }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      terminationGracePeriodSeconds: {{ add 20 (div (int (dig "drain" "timeout_ms" 10000 $.Values.settings)) 500) }}
      # The data centre in a node's certificate is true only in its zone.
      nodeSelector:
        {{ $.Values.zoneLabel }}: {{ $dc.zone | quote }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "holdfast.nodeLabels" $ | nindent 18 }}
      topologySpreadConstraints:
        # Within a zone, over its racks where machines have this label.
        - topologyKey: topology.holdfast/rack
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "holdfast.nodeLabels" $ | nindent 14 }}
      containers:
        - name: holdfast
          {{- include "holdfast.container" $ | nindent 10 }}
          args: [node, --log, json, --config, /etc/holdfast/config/$(POD).toml]
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          {{- with $.Values.envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          ports:
            - {name: public, containerPort: 7600}
            - {name: peer, containerPort: 7601}
            - {name: metrics, containerPort: 7602}
          # Replaying a long log takes time.
          startupProbe: {httpGet: {path: /livez, port: metrics}, periodSeconds: 2, failureThreshold: 450}
          livenessProbe: {httpGet: {path: /livez, port: metrics}, timeoutSeconds: 5}
          {{- /* Plain /readyz fails on a witness, and on a node that awaits a restore and must tell devices so. */}}
          readinessProbe: {httpGet: {path: "/readyz?voting", port: metrics}, periodSeconds: 2, timeoutSeconds: 2}
          # The Service drops the pod meanwhile. Then, on SIGTERM, the node transfers its leaderships and ends its requests.
          lifecycle: {preStop: {sleep: {seconds: 5}}}
          resources: {{ toJson $.Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/holdfast}
            - {name: drills, mountPath: /tmp}
            {{- include "holdfast.nodeMounts" $ | nindent 12 }}
      volumes:
        - {{ merge (dict "name" "drills") ($.Values.drillVolume | default (dict "emptyDir" dict)) | toJson }}
        {{- include "holdfast.nodeVolumes" (list $ $nodes) | nindent 8 }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources: {requests: {storage: {{ $.Values.storage.size }}}}
{{- end }}
