# Generated from the chart: HOLDFAST_BLESS=1 cargo test -p holdfast-tests --test clusters operations:: -- --ignored
---
# Source: holdfast/templates/network-policy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: holdfast
  labels:
    app.kubernetes.io/name: holdfast
    app.kubernetes.io/instance: holdfast
spec:
  podSelector: {"matchLabels":{"app.kubernetes.io/instance":"holdfast","app.kubernetes.io/name":"holdfast"}}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: 7600}]
    - ports: [{port: 7601}]
      from: [{"podSelector":{"matchLabels":{"app.kubernetes.io/component":"node","app.kubernetes.io/instance":"holdfast","app.kubernetes.io/name":"holdfast"}}}]
    - ports: [{port: 7602}]
      from: [{"namespaceSelector":{"matchLabels":{"kubernetes.io/metadata.name":"monitoring"}}}]
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - ports: [{port: 7600}, {port: 7601}]
      to: [{"podSelector":{"matchLabels":{"app.kubernetes.io/component":"node","app.kubernetes.io/instance":"holdfast","app.kubernetes.io/name":"holdfast"}}}]

---
# Source: holdfast/templates/disruption-budget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
  labels:
    app.kubernetes.io/name: holdfast
    app.kubernetes.io/instance: holdfast
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: holdfast
      app.kubernetes.io/instance: holdfast
      app.kubernetes.io/component: node

---
# Source: holdfast/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: holdfast
  labels:
    app.kubernetes.io/name: holdfast
    app.kubernetes.io/instance: holdfast
data:
  holdfast-a-0.toml: |
    role = "data"
    data_dir = "/var/lib/holdfast/data"
    seeds = ["holdfast-b-0.holdfast-nodes.holdfast.svc:7601","holdfast-c-0.holdfast-nodes.holdfast.svc:7601"]
    advertise.peer = "holdfast-a-0.holdfast-nodes.holdfast.svc:7601"
    advertise.public = "https://holdfast-a-0.holdfast-nodes.holdfast.svc:7600"
    epoch_key.file = "/etc/holdfast/keys/epoch.key"
    listen.metrics = "0.0.0.0:7602"
    listen.peer = "0.0.0.0:7601"
    listen.public = "0.0.0.0:7600"
    registration.token_file = "/etc/holdfast/keys/registration.token"
    status_page.probe_s = 60
    tls.ca = "/etc/holdfast/tls/holdfast-a-0/ca.crt"
    tls.cert = "/etc/holdfast/tls/holdfast-a-0/tls.crt"
    tls.key = "/etc/holdfast/tls/holdfast-a-0/tls.key"
  holdfast-b-0.toml: |
    role = "data"
    data_dir = "/var/lib/holdfast/data"
    seeds = ["holdfast-a-0.holdfast-nodes.holdfast.svc:7601","holdfast-c-0.holdfast-nodes.holdfast.svc:7601"]
    advertise.peer = "holdfast-b-0.holdfast-nodes.holdfast.svc:7601"
    advertise.public = "https://holdfast-b-0.holdfast-nodes.holdfast.svc:7600"
    epoch_key.file = "/etc/holdfast/keys/epoch.key"
    listen.metrics = "0.0.0.0:7602"
    listen.peer = "0.0.0.0:7601"
    listen.public = "0.0.0.0:7600"
    registration.token_file = "/etc/holdfast/keys/registration.token"
    status_page.probe_s = 60
    tls.ca = "/etc/holdfast/tls/holdfast-b-0/ca.crt"
    tls.cert = "/etc/holdfast/tls/holdfast-b-0/tls.crt"
    tls.key = "/etc/holdfast/tls/holdfast-b-0/tls.key"
  holdfast-c-0.toml: |
    role = "data"
    data_dir = "/var/lib/holdfast/data"
    seeds = ["holdfast-a-0.holdfast-nodes.holdfast.svc:7601","holdfast-b-0.holdfast-nodes.holdfast.svc:7601"]
    advertise.peer = "holdfast-c-0.holdfast-nodes.holdfast.svc:7601"
    advertise.public = "https://holdfast-c-0.holdfast-nodes.holdfast.svc:7600"
    epoch_key.file = "/etc/holdfast/keys/epoch.key"
    listen.metrics = "0.0.0.0:7602"
    listen.peer = "0.0.0.0:7601"
    listen.public = "0.0.0.0:7600"
    registration.token_file = "/etc/holdfast/keys/registration.token"
    status_page.probe_s = 60
    tls.ca = "/etc/holdfast/tls/holdfast-c-0/ca.crt"
    tls.cert = "/etc/holdfast/tls/holdfast-c-0/tls.crt"
    tls.key = "/etc/holdfast/tls/holdfast-c-0/tls.key"

---
# Source: holdfast/templates/services.yaml
# The names of the pods. Nodes need each other to become ready.
apiVersion: v1
kind: Service
metadata:
  name: holdfast-nodes
  labels:
    app.kubernetes.io/name: holdfast
    app.kubernetes.io/instance: holdfast
    app.kubernetes.io/component: node
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: holdfast
    app.kubernetes.io/instance: holdfast
    app.kubernetes.io/component: node
  ports:
    - {name: public, port: 7600}
    - {name: peer, port: 7601}
    - {name: metrics, port: 7602}
---
# Source: holdfast/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: holdfast
  labels:
    app.kubernetes.io/name: holdfast
    app.kubernetes.io/instance: holdfast
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: holdfast
    app.kubernetes.io/instance: holdfast
    app.kubernetes.io/component: node
    holdfast/role: data
  ports:
    - {name: public, port: 7600}

---
# Source: holdfast/templates/statefulsets.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast-a
  labels:
    app.kubernetes.io/name: holdfast
    app.kubernetes.io/instance: holdfast
spec:
  serviceName: holdfast-nodes
  replicas: 1
  # A pod is ready only with a quorum, so none may wait for another.
  podManagementPolicy: Parallel
  # Rolling updates of several StatefulSets run at once and ignore the disruption budget, which would stop the cluster.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels:
      app.kubernetes.io/name: holdfast
      app.kubernetes.io/instance: holdfast
      app.kubernetes.io/component: node
      holdfast/data-centre: "a"
  template:
    metadata:
      labels:
        app.kubernetes.io/name: holdfast
        app.kubernetes.io/instance: holdfast
        app.kubernetes.io/component: node
        holdfast/data-centre: "a"
        holdfast/role: data
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      terminationGracePeriodSeconds: 40
      # The data centre in a node's certificate is true only in its zone.
      nodeSelector:
        topology.kubernetes.io/zone: "zone-a"
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: holdfast
                  app.kubernetes.io/instance: holdfast
                  app.kubernetes.io/component: node
      topologySpreadConstraints:
        # Within a zone, over its racks where machines have this label.
        - topologyKey: topology.holdfast/rack
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: holdfast
              app.kubernetes.io/instance: holdfast
              app.kubernetes.io/component: node
      containers:
        - name: holdfast
          image: holdfast:0.1.4
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          args: [node, --log, json, --config, /etc/holdfast/config/$(POD).toml]
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          ports:
            - {name: public, containerPort: 7600}
            - {name: peer, containerPort: 7601}
            - {name: metrics, containerPort: 7602}
          # Replaying a long log takes time.
          startupProbe: {httpGet: {path: /livez, port: metrics}, periodSeconds: 2, failureThreshold: 450}
          livenessProbe: {httpGet: {path: /livez, port: metrics}, timeoutSeconds: 5}
          readinessProbe: {httpGet: {path: /readyz, port: metrics}, periodSeconds: 2, timeoutSeconds: 2}
          # The Service drops the pod meanwhile. Then, on SIGTERM, the node transfers its leaderships and ends its requests.
          lifecycle: {preStop: {sleep: {seconds: 5}}}
          resources: {"limits":{"memory":"2Gi"},"requests":{"cpu":"1","memory":"1Gi"}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/holdfast}
            - {name: drills, mountPath: /tmp}
            - {name: config, mountPath: /etc/holdfast/config, readOnly: true}
            - {name: keys, mountPath: /etc/holdfast/keys, readOnly: true}
            - {name: tls, mountPath: /etc/holdfast/tls, readOnly: true}
      volumes:
        - {"emptyDir":{},"name":"drills"}
        - {name: config, configMap: {name: holdfast}}
        - {name: keys, secret: {secretName: holdfast-keys, defaultMode: 288}}
        # All pods of a StatefulSet have the same volumes, and a subPath would miss renewals. 288 is mode 0440.
        - name: tls
          projected:
            defaultMode: 288
            sources:
              - secret:
                  name: holdfast-a-0-tls
                  items:
                    - {key: ca.crt, path: holdfast-a-0/ca.crt}
                    - {key: tls.crt, path: holdfast-a-0/tls.crt}
                    - {key: tls.key, path: holdfast-a-0/tls.key}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 100Gi}}
---
# Source: holdfast/templates/statefulsets.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast-b
  labels:
    app.kubernetes.io/name: holdfast
    app.kubernetes.io/instance: holdfast
spec:
  serviceName: holdfast-nodes
  replicas: 1
  # A pod is ready only with a quorum, so none may wait for another.
  podManagementPolicy: Parallel
  # Rolling updates of several StatefulSets run at once and ignore the disruption budget, which would stop the cluster.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels:
      app.kubernetes.io/name: holdfast
      app.kubernetes.io/instance: holdfast
      app.kubernetes.io/component: node
      holdfast/data-centre: "b"
  template:
    metadata:
      labels:
        app.kubernetes.io/name: holdfast
        app.kubernetes.io/instance: holdfast
        app.kubernetes.io/component: node
        holdfast/data-centre: "b"
        holdfast/role: data
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      terminationGracePeriodSeconds: 40
      # The data centre in a node's certificate is true only in its zone.
      nodeSelector:
        topology.kubernetes.io/zone: "zone-b"
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: holdfast
                  app.kubernetes.io/instance: holdfast
                  app.kubernetes.io/component: node
      topologySpreadConstraints:
        # Within a zone, over its racks where machines have this label.
        - topologyKey: topology.holdfast/rack
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: holdfast
              app.kubernetes.io/instance: holdfast
              app.kubernetes.io/component: node
      containers:
        - name: holdfast
          image: holdfast:0.1.4
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          args: [node, --log, json, --config, /etc/holdfast/config/$(POD).toml]
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          ports:
            - {name: public, containerPort: 7600}
            - {name: peer, containerPort: 7601}
            - {name: metrics, containerPort: 7602}
          # Replaying a long log takes time.
          startupProbe: {httpGet: {path: /livez, port: metrics}, periodSeconds: 2, failureThreshold: 450}
          livenessProbe: {httpGet: {path: /livez, port: metrics}, timeoutSeconds: 5}
          readinessProbe: {httpGet: {path: /readyz, port: metrics}, periodSeconds: 2, timeoutSeconds: 2}
          # The Service drops the pod meanwhile. Then, on SIGTERM, the node transfers its leaderships and ends its requests.
          lifecycle: {preStop: {sleep: {seconds: 5}}}
          resources: {"limits":{"memory":"2Gi"},"requests":{"cpu":"1","memory":"1Gi"}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/holdfast}
            - {name: drills, mountPath: /tmp}
            - {name: config, mountPath: /etc/holdfast/config, readOnly: true}
            - {name: keys, mountPath: /etc/holdfast/keys, readOnly: true}
            - {name: tls, mountPath: /etc/holdfast/tls, readOnly: true}
      volumes:
        - {"emptyDir":{},"name":"drills"}
        - {name: config, configMap: {name: holdfast}}
        - {name: keys, secret: {secretName: holdfast-keys, defaultMode: 288}}
        # All pods of a StatefulSet have the same volumes, and a subPath would miss renewals. 288 is mode 0440.
        - name: tls
          projected:
            defaultMode: 288
            sources:
              - secret:
                  name: holdfast-b-0-tls
                  items:
                    - {key: ca.crt, path: holdfast-b-0/ca.crt}
                    - {key: tls.crt, path: holdfast-b-0/tls.crt}
                    - {key: tls.key, path: holdfast-b-0/tls.key}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 100Gi}}
---
# Source: holdfast/templates/statefulsets.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast-c
  labels:
    app.kubernetes.io/name: holdfast
    app.kubernetes.io/instance: holdfast
spec:
  serviceName: holdfast-nodes
  replicas: 1
  # A pod is ready only with a quorum, so none may wait for another.
  podManagementPolicy: Parallel
  # Rolling updates of several StatefulSets run at once and ignore the disruption budget, which would stop the cluster.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels:
      app.kubernetes.io/name: holdfast
      app.kubernetes.io/instance: holdfast
      app.kubernetes.io/component: node
      holdfast/data-centre: "c"
  template:
    metadata:
      labels:
        app.kubernetes.io/name: holdfast
        app.kubernetes.io/instance: holdfast
        app.kubernetes.io/component: node
        holdfast/data-centre: "c"
        holdfast/role: data
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      terminationGracePeriodSeconds: 40
      # The data centre in a node's certificate is true only in its zone.
      nodeSelector:
        topology.kubernetes.io/zone: "zone-c"
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: holdfast
                  app.kubernetes.io/instance: holdfast
                  app.kubernetes.io/component: node
      topologySpreadConstraints:
        # Within a zone, over its racks where machines have this label.
        - topologyKey: topology.holdfast/rack
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: holdfast
              app.kubernetes.io/instance: holdfast
              app.kubernetes.io/component: node
      containers:
        - name: holdfast
          image: holdfast:0.1.4
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          args: [node, --log, json, --config, /etc/holdfast/config/$(POD).toml]
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          ports:
            - {name: public, containerPort: 7600}
            - {name: peer, containerPort: 7601}
            - {name: metrics, containerPort: 7602}
          # Replaying a long log takes time.
          startupProbe: {httpGet: {path: /livez, port: metrics}, periodSeconds: 2, failureThreshold: 450}
          livenessProbe: {httpGet: {path: /livez, port: metrics}, timeoutSeconds: 5}
          readinessProbe: {httpGet: {path: /readyz, port: metrics}, periodSeconds: 2, timeoutSeconds: 2}
          # The Service drops the pod meanwhile. Then, on SIGTERM, the node transfers its leaderships and ends its requests.
          lifecycle: {preStop: {sleep: {seconds: 5}}}
          resources: {"limits":{"memory":"2Gi"},"requests":{"cpu":"1","memory":"1Gi"}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/holdfast}
            - {name: drills, mountPath: /tmp}
            - {name: config, mountPath: /etc/holdfast/config, readOnly: true}
            - {name: keys, mountPath: /etc/holdfast/keys, readOnly: true}
            - {name: tls, mountPath: /etc/holdfast/tls, readOnly: true}
      volumes:
        - {"emptyDir":{},"name":"drills"}
        - {name: config, configMap: {name: holdfast}}
        - {name: keys, secret: {secretName: holdfast-keys, defaultMode: 288}}
        # All pods of a StatefulSet have the same volumes, and a subPath would miss renewals. 288 is mode 0440.
        - name: tls
          projected:
            defaultMode: 288
            sources:
              - secret:
                  name: holdfast-c-0-tls
                  items:
                    - {key: ca.crt, path: holdfast-c-0/ca.crt}
                    - {key: tls.crt, path: holdfast-c-0/tls.crt}
                    - {key: tls.key, path: holdfast-c-0/tls.key}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 100Gi}}

---
# Source: holdfast/templates/job.yaml
# Bootstraps the cluster, and lets new pods join. Not a hook: `helm --wait` runs those only once the pods are ready.
apiVersion: batch/v1
kind: Job
metadata:
  # A Job cannot be changed, so other values make a new one.
  name: holdfast-form-cf5d3aa7
  labels:
    app.kubernetes.io/name: holdfast
    app.kubernetes.io/instance: holdfast
spec:
  template:
    metadata:
      labels:
        app.kubernetes.io/name: holdfast
        app.kubernetes.io/instance: holdfast
        app.kubernetes.io/component: form
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      restartPolicy: Never
      containers:
        - name: form
          image: holdfast:0.1.4
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          args:
            - admin
            - form
            - --endpoints=https://holdfast-a-0.holdfast-nodes.holdfast.svc:7600,https://holdfast-b-0.holdfast-nodes.holdfast.svc:7600,https://holdfast-c-0.holdfast-nodes.holdfast.svc:7600
            - --ca=/operator/ca.crt
            - --cert=/operator/tls.crt
            - --key=/operator/tls.key
            - --region=0
            - holdfast-a-0.holdfast-nodes.holdfast.svc:7601
            - holdfast-b-0.holdfast-nodes.holdfast.svc:7601
            - holdfast-c-0.holdfast-nodes.holdfast.svc:7601
          resources: {requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 128Mi}}
          volumeMounts:
            - {name: operator, mountPath: /operator, readOnly: true}
      volumes:
        - {name: operator, secret: {secretName: holdfast-operator-tls, defaultMode: 288}}
