# The shop as microservices, at http://gateway. deploy/container/shop.Containerfile builds the image.
#
#   deploy/helm/create-keys shop gateway-{0,1} {orders,stock,payment}-{0,1,2} provider-0
#   kubectl apply -f deploy/kubernetes/shop.yaml
#
# docs/operations/kubernetes.md has the further steps. `python3 .ci/kube_check.py --write` generates this file from
# deploy/helm/examples/shop.yaml.
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: shop-peers
spec:
  podSelector:
    matchLabels: { app: shop }
  ingress:
    - from:
        - podSelector:
            matchLabels: { app: shop }
    - from:
        - namespaceSelector:
            matchLabels: { kubernetes.io/metadata.name: "monitoring" }
      ports: [{ port: 8080 }]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: gateway
spec:
  podSelector:
    matchLabels: {"app":"shop","service":"gateway"}
  ingress:
    - ports:
        - { port: 8000 }
---
# One budget for all services, because votes and replicas of stores can move between them.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: shop }
---
apiVersion: v1
kind: ConfigMap
metadata:
  # Pods from the manifests of 0.2.0 need their own map, without this suffix, until they are replaced.
  name: shop-config
data:
  gateway.toml: "proxy.listen = \"0.0.0.0:8000\"\n"
  orders.toml: "app.provider = \"service:provider\"\nregistry.tags = [\"stable\"]\n"
  payment.toml: ""
  provider.toml: ""
  stock.toml: ""
---
# Gives each pod a name. The others find it by this name when its address has changed.
apiVersion: v1
kind: Service
metadata:
  name: shop-peers
spec:
  clusterIP: None
  # Nodes must find each other before they can be ready.
  publishNotReadyAddresses: true
  selector: { app: shop }
  ports:
    - { name: quic, port: 7400, protocol: UDP }
    # The gateway chooses the pod, so a service mesh must not route these requests again.
    - { name: app, port: 8000, appProtocol: tcp }
    - { name: operator, port: 8080, appProtocol: tcp }
---
apiVersion: v1
kind: Service
metadata:
  name: gateway
spec:
  selector: {"app":"shop","service":"gateway"}
  ports:
    - { name: app, port: 80, targetPort: 8000, appProtocol: tcp }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: gateway
spec:
  serviceName: shop-peers
  replicas: 2
  # The first pod is ready only when the other founders run.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {"app":"shop","service":"gateway"}
  template:
    metadata:
      labels: {"app":"shop","service":"gateway"}
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "8080", prometheus.io/scheme: http }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 7400
        runAsGroup: 7400
        fsGroup: 7400
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {"app":"shop","service":"gateway"}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {"app":"shop","service":"gateway"}
      terminationGracePeriodSeconds: 30
      containers:
        - name: shop
          image: "shop:0.1.0"
          resources: {"limits":{"memory":"512Mi"},"requests":{"cpu":"250m","memory":"512Mi"}}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          args: ["--service","gateway","--config","/etc/synod/config/gateway.toml"]
          env:
            - { name: SYNOD_NODE, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: SYNOD_ZONE, valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } } }
            - { name: SYNOD_CLUSTER, value: "shop" }
            - { name: SYNOD_DIRECTORY, value: /var/lib/synod/data }
            - { name: TMPDIR, value: /var/lib/synod }
            - { name: SYNOD_JOIN, value: '["orders-0.shop-peers.$(POD_NAMESPACE).svc.cluster.local:7400","orders-1.shop-peers.$(POD_NAMESPACE).svc.cluster.local:7400","orders-2.shop-peers.$(POD_NAMESPACE).svc.cluster.local:7400"]' }
            - { name: SYNOD_LISTEN_ADVERTISE, value: "$(SYNOD_NODE).shop-peers.$(POD_NAMESPACE).svc.cluster.local:7400" }
            - { name: SYNOD_LISTEN_QUIC, value: "0.0.0.0:7400" }
            - { name: SYNOD_LISTEN_HTTP, value: "0.0.0.0:8080" }
            - { name: SYNOD_TLS_AUTHORITY, value: /etc/synod/keys/ca.pem }
            - { name: SYNOD_TLS_CERTIFICATE, value: /etc/synod/own/tls.crt }
            - { name: SYNOD_TLS_KEY, value: /etc/synod/own/tls.key }
            - { name: SYNOD_HTTP_TOKENS, value: /etc/synod/keys/tokens.toml }
            - { name: SYNOD_HTTP_ALLOW_CLEAR_TEXT, value: "true" }
            - { name: SYNOD_LISTEN_APP, value: "0.0.0.0:8000" }
            - { name: SYNOD_REGISTRY_ADDRESS, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
          ports:
            - { name: quic, containerPort: 7400, protocol: UDP }
            - { name: operator, containerPort: 8080 }
            - { name: app, containerPort: 8000 }
          # The node answers after it has joined and read its log.
          startupProbe:
            httpGet: { path: /healthz, port: operator, scheme: HTTP }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /healthz, port: operator, scheme: HTTP }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: operator, scheme: HTTP }
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            # The node serves until its Service sends no more clients to it.
            preStop: { sleep: { seconds: 5 } }
          volumeMounts:
            - { name: data, mountPath: /var/lib/synod }
            - { name: config, mountPath: /etc/synod/config }
            - { name: keys, mountPath: /etc/synod/keys }
            - { name: own, mountPath: /etc/synod/own/tls.crt, subPathExpr: $(SYNOD_NODE).pem }
            - { name: own, mountPath: /etc/synod/own/tls.key, subPathExpr: $(SYNOD_NODE)-key.pem }
      volumes:
        - name: config
          configMap: { name: shop-config }
        - name: keys
          secret:
            secretName: shop-keys
            defaultMode: 0440
            items:
              - { key: tokens.toml, path: tokens.toml }
              - { key: ca.pem, path: ca.pem }
        - name: own
          secret: { secretName: gateway-keys, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: orders
spec:
  serviceName: shop-peers
  replicas: 3
  # The first pod is ready only when the other founders run.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {"app":"shop","service":"orders"}
  template:
    metadata:
      labels: {"app":"shop","service":"orders"}
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "8080", prometheus.io/scheme: http }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 7400
        runAsGroup: 7400
        fsGroup: 7400
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {"app":"shop","service":"orders"}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {"app":"shop","service":"orders"}
      terminationGracePeriodSeconds: 30
      containers:
        - name: shop
          image: "shop:0.1.0"
          resources: {"limits":{"memory":"512Mi"},"requests":{"cpu":"250m","memory":"512Mi"}}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          args: ["--service","orders","--config","/etc/synod/config/orders.toml"]
          # With SYNOD_BACKUP_DIRECTORY and the variables of a bucket, this secret turns backups on.
          envFrom:
            - secretRef: { name: shop-backup, optional: true }
          env:
            - { name: SYNOD_NODE, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: SYNOD_ZONE, valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } } }
            - { name: SYNOD_CLUSTER, value: "shop" }
            - { name: SYNOD_DIRECTORY, value: /var/lib/synod/data }
            - { name: TMPDIR, value: /var/lib/synod }
            - { name: SYNOD_JOIN, value: '["orders-0.shop-peers.$(POD_NAMESPACE).svc.cluster.local:7400","orders-1.shop-peers.$(POD_NAMESPACE).svc.cluster.local:7400","orders-2.shop-peers.$(POD_NAMESPACE).svc.cluster.local:7400"]' }
            - { name: SYNOD_LISTEN_ADVERTISE, value: "$(SYNOD_NODE).shop-peers.$(POD_NAMESPACE).svc.cluster.local:7400" }
            - { name: SYNOD_LISTEN_QUIC, value: "0.0.0.0:7400" }
            - { name: SYNOD_LISTEN_HTTP, value: "0.0.0.0:8080" }
            - { name: SYNOD_TLS_AUTHORITY, value: /etc/synod/keys/ca.pem }
            - { name: SYNOD_TLS_CERTIFICATE, value: /etc/synod/own/tls.crt }
            - { name: SYNOD_TLS_KEY, value: /etc/synod/own/tls.key }
            - { name: SYNOD_HTTP_TOKENS, value: /etc/synod/keys/tokens.toml }
            - { name: SYNOD_HTTP_ALLOW_CLEAR_TEXT, value: "true" }
            - { name: SYNOD_LISTEN_APP, value: "0.0.0.0:8000" }
            - { name: SYNOD_REGISTRY_ADDRESS, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: SYNOD_POOL_FOUNDERS, value: '["orders-0","orders-1","orders-2"]' }
            - { name: SYNOD_MEMBERS_VOTERS, value: '["orders-0","orders-1","orders-2"]' }
            - { name: SYNOD_BACKUP_INTERVAL_MS, value: "3600000" }
            - { name: SYNOD_BACKUP_KEEP, value: "24" }
          ports:
            - { name: quic, containerPort: 7400, protocol: UDP }
            - { name: operator, containerPort: 8080 }
            - { name: app, containerPort: 8000 }
          # The node answers after it has joined and read its log.
          startupProbe:
            httpGet: { path: /healthz, port: operator, scheme: HTTP }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /healthz, port: operator, scheme: HTTP }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: operator, scheme: HTTP }
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            # The node serves until its Service sends no more clients to it.
            preStop: { sleep: { seconds: 5 } }
          volumeMounts:
            - { name: data, mountPath: /var/lib/synod }
            - { name: config, mountPath: /etc/synod/config }
            - { name: keys, mountPath: /etc/synod/keys }
            - { name: bucket, mountPath: /etc/synod/bucket }
            - { name: own, mountPath: /etc/synod/own/tls.crt, subPathExpr: $(SYNOD_NODE).pem }
            - { name: own, mountPath: /etc/synod/own/tls.key, subPathExpr: $(SYNOD_NODE)-key.pem }
      volumes:
        - name: config
          configMap: { name: shop-config }
        - name: keys
          secret:
            secretName: shop-keys
            defaultMode: 0440
            items:
              - { key: tokens.toml, path: tokens.toml }
              - { key: ca.pem, path: ca.pem }
        - name: bucket
          secret: { secretName: shop-backup, optional: true, items: [{ key: AUTHORITY, path: ca.pem }] }
        - name: own
          secret: { secretName: orders-keys, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: payment
spec:
  serviceName: shop-peers
  replicas: 3
  # The first pod is ready only when the other founders run.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {"app":"shop","service":"payment"}
  template:
    metadata:
      labels: {"app":"shop","service":"payment"}
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "8080", prometheus.io/scheme: http }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 7400
        runAsGroup: 7400
        fsGroup: 7400
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {"app":"shop","service":"payment"}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {"app":"shop","service":"payment"}
      terminationGracePeriodSeconds: 30
      containers:
        - name: shop
          image: "shop:0.1.0"
          resources: {"limits":{"memory":"512Mi"},"requests":{"cpu":"250m","memory":"512Mi"}}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          args: ["--service","payment","--config","/etc/synod/config/payment.toml"]
          env:
            - { name: SYNOD_NODE, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: SYNOD_ZONE, valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } } }
            - { name: SYNOD_CLUSTER, value: "shop" }
            - { name: SYNOD_DIRECTORY, value: /var/lib/synod/data }
            - { name: TMPDIR, value: /var/lib/synod }
            - { name: SYNOD_JOIN, value: '["orders-0.shop-peers.$(POD_NAMESPACE).svc.cluster.local:7400","orders-1.shop-peers.$(POD_NAMESPACE).svc.cluster.local:7400","orders-2.shop-peers.$(POD_NAMESPACE).svc.cluster.local:7400"]' }
            - { name: SYNOD_LISTEN_ADVERTISE, value: "$(SYNOD_NODE).shop-peers.$(POD_NAMESPACE).svc.cluster.local:7400" }
            - { name: SYNOD_LISTEN_QUIC, value: "0.0.0.0:7400" }
            - { name: SYNOD_LISTEN_HTTP, value: "0.0.0.0:8080" }
            - { name: SYNOD_TLS_AUTHORITY, value: /etc/synod/keys/ca.pem }
            - { name: SYNOD_TLS_CERTIFICATE, value: /etc/synod/own/tls.crt }
            - { name: SYNOD_TLS_KEY, value: /etc/synod/own/tls.key }
            - { name: SYNOD_HTTP_TOKENS, value: /etc/synod/keys/tokens.toml }
            - { name: SYNOD_HTTP_ALLOW_CLEAR_TEXT, value: "true" }
            - { name: SYNOD_LISTEN_APP, value: "0.0.0.0:8000" }
            - { name: SYNOD_REGISTRY_ADDRESS, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: SYNOD_POOL_FOUNDERS, value: '["payment-0","payment-1","payment-2"]' }
          ports:
            - { name: quic, containerPort: 7400, protocol: UDP }
            - { name: operator, containerPort: 8080 }
            - { name: app, containerPort: 8000 }
          # The node answers after it has joined and read its log.
          startupProbe:
            httpGet: { path: /healthz, port: operator, scheme: HTTP }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /healthz, port: operator, scheme: HTTP }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: operator, scheme: HTTP }
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            # The node serves until its Service sends no more clients to it.
            preStop: { sleep: { seconds: 5 } }
          volumeMounts:
            - { name: data, mountPath: /var/lib/synod }
            - { name: config, mountPath: /etc/synod/config }
            - { name: keys, mountPath: /etc/synod/keys }
            - { name: own, mountPath: /etc/synod/own/tls.crt, subPathExpr: $(SYNOD_NODE).pem }
            - { name: own, mountPath: /etc/synod/own/tls.key, subPathExpr: $(SYNOD_NODE)-key.pem }
      volumes:
        - name: config
          configMap: { name: shop-config }
        - name: keys
          secret:
            secretName: shop-keys
            defaultMode: 0440
            items:
              - { key: tokens.toml, path: tokens.toml }
              - { key: ca.pem, path: ca.pem }
        - name: own
          secret: { secretName: payment-keys, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: provider
spec:
  serviceName: shop-peers
  replicas: 1
  # The first pod is ready only when the other founders run.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {"app":"shop","service":"provider"}
  template:
    metadata:
      labels: {"app":"shop","service":"provider"}
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "8080", prometheus.io/scheme: http }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 7400
        runAsGroup: 7400
        fsGroup: 7400
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {"app":"shop","service":"provider"}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {"app":"shop","service":"provider"}
      terminationGracePeriodSeconds: 30
      containers:
        - name: shop
          image: "shop:0.1.0"
          resources: {"limits":{"memory":"512Mi"},"requests":{"cpu":"250m","memory":"512Mi"}}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          args: ["--service","provider","--config","/etc/synod/config/provider.toml"]
          env:
            - { name: SYNOD_NODE, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: SYNOD_ZONE, valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } } }
            - { name: SYNOD_CLUSTER, value: "shop" }
            - { name: SYNOD_DIRECTORY, value: /var/lib/synod/data }
            - { name: TMPDIR, value: /var/lib/synod }
            - { name: SYNOD_JOIN, value: '["orders-0.shop-peers.$(POD_NAMESPACE).svc.cluster.local:7400","orders-1.shop-peers.$(POD_NAMESPACE).svc.cluster.local:7400","orders-2.shop-peers.$(POD_NAMESPACE).svc.cluster.local:7400"]' }
            - { name: SYNOD_LISTEN_ADVERTISE, value: "$(SYNOD_NODE).shop-peers.$(POD_NAMESPACE).svc.cluster.local:7400" }
            - { name: SYNOD_LISTEN_QUIC, value: "0.0.0.0:7400" }
            - { name: SYNOD_LISTEN_HTTP, value: "0.0.0.0:8080" }
            - { name: SYNOD_TLS_AUTHORITY, value: /etc/synod/keys/ca.pem }
            - { name: SYNOD_TLS_CERTIFICATE, value: /etc/synod/own/tls.crt }
            - { name: SYNOD_TLS_KEY, value: /etc/synod/own/tls.key }
            - { name: SYNOD_HTTP_TOKENS, value: /etc/synod/keys/tokens.toml }
            - { name: SYNOD_HTTP_ALLOW_CLEAR_TEXT, value: "true" }
            - { name: SYNOD_LISTEN_APP, value: "0.0.0.0:8000" }
            - { name: SYNOD_REGISTRY_ADDRESS, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: SYNOD_POOL_FOUNDERS, value: '["provider-0"]' }
          ports:
            - { name: quic, containerPort: 7400, protocol: UDP }
            - { name: operator, containerPort: 8080 }
            - { name: app, containerPort: 8000 }
          # The node answers after it has joined and read its log.
          startupProbe:
            httpGet: { path: /healthz, port: operator, scheme: HTTP }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /healthz, port: operator, scheme: HTTP }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: operator, scheme: HTTP }
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            # The node serves until its Service sends no more clients to it.
            preStop: { sleep: { seconds: 5 } }
          volumeMounts:
            - { name: data, mountPath: /var/lib/synod }
            - { name: config, mountPath: /etc/synod/config }
            - { name: keys, mountPath: /etc/synod/keys }
            - { name: own, mountPath: /etc/synod/own/tls.crt, subPathExpr: $(SYNOD_NODE).pem }
            - { name: own, mountPath: /etc/synod/own/tls.key, subPathExpr: $(SYNOD_NODE)-key.pem }
      volumes:
        - name: config
          configMap: { name: shop-config }
        - name: keys
          secret:
            secretName: shop-keys
            defaultMode: 0440
            items:
              - { key: tokens.toml, path: tokens.toml }
              - { key: ca.pem, path: ca.pem }
        - name: own
          secret: { secretName: provider-keys, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: stock
spec:
  serviceName: shop-peers
  replicas: 3
  # The first pod is ready only when the other founders run.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {"app":"shop","service":"stock"}
  template:
    metadata:
      labels: {"app":"shop","service":"stock"}
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "8080", prometheus.io/scheme: http }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 7400
        runAsGroup: 7400
        fsGroup: 7400
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {"app":"shop","service":"stock"}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {"app":"shop","service":"stock"}
      terminationGracePeriodSeconds: 30
      containers:
        - name: shop
          image: "shop:0.1.0"
          resources: {"limits":{"memory":"512Mi"},"requests":{"cpu":"250m","memory":"512Mi"}}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          args: ["--service","stock","--config","/etc/synod/config/stock.toml"]
          env:
            - { name: SYNOD_NODE, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: SYNOD_ZONE, valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } } }
            - { name: SYNOD_CLUSTER, value: "shop" }
            - { name: SYNOD_DIRECTORY, value: /var/lib/synod/data }
            - { name: TMPDIR, value: /var/lib/synod }
            - { name: SYNOD_JOIN, value: '["orders-0.shop-peers.$(POD_NAMESPACE).svc.cluster.local:7400","orders-1.shop-peers.$(POD_NAMESPACE).svc.cluster.local:7400","orders-2.shop-peers.$(POD_NAMESPACE).svc.cluster.local:7400"]' }
            - { name: SYNOD_LISTEN_ADVERTISE, value: "$(SYNOD_NODE).shop-peers.$(POD_NAMESPACE).svc.cluster.local:7400" }
            - { name: SYNOD_LISTEN_QUIC, value: "0.0.0.0:7400" }
            - { name: SYNOD_LISTEN_HTTP, value: "0.0.0.0:8080" }
            - { name: SYNOD_TLS_AUTHORITY, value: /etc/synod/keys/ca.pem }
            - { name: SYNOD_TLS_CERTIFICATE, value: /etc/synod/own/tls.crt }
            - { name: SYNOD_TLS_KEY, value: /etc/synod/own/tls.key }
            - { name: SYNOD_HTTP_TOKENS, value: /etc/synod/keys/tokens.toml }
            - { name: SYNOD_HTTP_ALLOW_CLEAR_TEXT, value: "true" }
            - { name: SYNOD_LISTEN_APP, value: "0.0.0.0:8000" }
            - { name: SYNOD_REGISTRY_ADDRESS, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: SYNOD_POOL_FOUNDERS, value: '["stock-0","stock-1","stock-2"]' }
          ports:
            - { name: quic, containerPort: 7400, protocol: UDP }
            - { name: operator, containerPort: 8080 }
            - { name: app, containerPort: 8000 }
          # The node answers after it has joined and read its log.
          startupProbe:
            httpGet: { path: /healthz, port: operator, scheme: HTTP }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /healthz, port: operator, scheme: HTTP }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: operator, scheme: HTTP }
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            # The node serves until its Service sends no more clients to it.
            preStop: { sleep: { seconds: 5 } }
          volumeMounts:
            - { name: data, mountPath: /var/lib/synod }
            - { name: config, mountPath: /etc/synod/config }
            - { name: keys, mountPath: /etc/synod/keys }
            - { name: own, mountPath: /etc/synod/own/tls.crt, subPathExpr: $(SYNOD_NODE).pem }
            - { name: own, mountPath: /etc/synod/own/tls.key, subPathExpr: $(SYNOD_NODE)-key.pem }
      volumes:
        - name: config
          configMap: { name: shop-config }
        - name: keys
          secret:
            secretName: shop-keys
            defaultMode: 0440
            items:
              - { key: tokens.toml, path: tokens.toml }
              - { key: ca.pem, path: ca.pem }
        - name: own
          secret: { secretName: stock-keys, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
