# Three plain nodes of the cluster "shop", at https://synod:8080. deploy/container/Containerfile builds the image.
#
#   CLUSTER=shop deploy/helm/create-keys synod synod-{0,1,2}
#   kubectl apply -f deploy/kubernetes/synod.yaml
#
# docs/operations/kubernetes.md has the further steps. `python3 .ci/kube_check.py --write` generates this file from
# deploy/helm/examples/synod.yaml.
---
# One budget for all services, because votes and replicas of stores can move between them.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: synod
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: synod }
---
apiVersion: v1
kind: ConfigMap
metadata:
  # Pods from the manifests of 0.2.0 need their own map, without this suffix, until they are replaced.
  name: synod-config
data:
  synod.toml: ""
---
# Gives each pod a name. The others find it by this name when its address has changed.
apiVersion: v1
kind: Service
metadata:
  name: synod-peers
spec:
  clusterIP: None
  # Nodes must find each other before they can be ready.
  publishNotReadyAddresses: true
  selector: { app: synod }
  ports:
    - { name: quic, port: 7400, protocol: UDP }
    # The gateway chooses the pod, so a service mesh must not route these requests again.
    - { name: app, port: 8000, appProtocol: tcp }
    - { name: operator, port: 8080, appProtocol: tcp }
---
apiVersion: v1
kind: Service
metadata:
  name: synod
spec:
  selector: {"app":"synod"}
  ports:
    - { name: https, port: 8080, appProtocol: tcp }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: synod
spec:
  serviceName: synod-peers
  replicas: 3
  # The first pod is ready only when the other founders run.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {"app":"synod"}
  template:
    metadata:
      labels: {"app":"synod"}
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "8080", prometheus.io/scheme: https }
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
                matchLabels: {"app":"synod"}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {"app":"synod"}
      terminationGracePeriodSeconds: 30
      containers:
        - name: synod
          image: "synod:0.3.0"
          resources: {"limits":{"memory":"1Gi"},"requests":{"cpu":"250m","memory":"1Gi"}}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          args: ["node","--config","/etc/synod/config/synod.toml"]
          # With SYNOD_BACKUP_DIRECTORY and the variables of a bucket, this secret turns backups on.
          envFrom:
            - secretRef: { name: synod-backup, optional: true }
          env:
            - { name: SYNOD_NODE, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: SYNOD_ZONE, valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } } }
            - { name: SYNOD_CLUSTER, value: "shop" }
            - { name: SYNOD_DIRECTORY, value: /var/lib/synod/data }
            - { name: TMPDIR, value: /var/lib/synod }
            - { name: SYNOD_JOIN, value: '["synod-0.synod-peers.$(POD_NAMESPACE).svc.cluster.local:7400","synod-1.synod-peers.$(POD_NAMESPACE).svc.cluster.local:7400","synod-2.synod-peers.$(POD_NAMESPACE).svc.cluster.local:7400"]' }
            - { name: SYNOD_LISTEN_ADVERTISE, value: "$(SYNOD_NODE).synod-peers.$(POD_NAMESPACE).svc.cluster.local:7400" }
            - { name: SYNOD_LISTEN_QUIC, value: "0.0.0.0:7400" }
            - { name: SYNOD_LISTEN_HTTP, value: "0.0.0.0:8080" }
            - { name: SYNOD_TLS_AUTHORITY, value: /etc/synod/keys/ca.pem }
            - { name: SYNOD_TLS_CERTIFICATE, value: /etc/synod/own/tls.crt }
            - { name: SYNOD_TLS_KEY, value: /etc/synod/own/tls.key }
            - { name: SYNOD_HTTP_TOKENS, value: /etc/synod/keys/tokens.toml }
            - { name: SYNOD_HTTP_CERTIFICATE, value: /etc/synod/keys/http.pem }
            - { name: SYNOD_HTTP_KEY, value: /etc/synod/keys/http-key.pem }
            - { name: SYNOD_MEMBERS_VOTERS, value: '["synod-0","synod-1","synod-2"]' }
            - { name: SYNOD_BACKUP_INTERVAL_MS, value: "3600000" }
            - { name: SYNOD_BACKUP_KEEP, value: "24" }
          ports:
            - { name: quic, containerPort: 7400, protocol: UDP }
            - { name: operator, containerPort: 8080 }
          # The node answers after it has joined and read its log.
          startupProbe:
            httpGet: { path: /healthz, port: operator, scheme: HTTPS }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /healthz, port: operator, scheme: HTTPS }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: operator, scheme: HTTPS }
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
          configMap: { name: synod-config }
        - name: keys
          secret:
            secretName: synod-keys
            defaultMode: 0440
            items:
              - { key: tokens.toml, path: tokens.toml }
              - { key: ca.pem, path: ca.pem }
              - { key: http.pem, path: http.pem }
              - { key: http-key.pem, path: http-key.pem }
        - name: bucket
          secret: { secretName: synod-backup, optional: true, items: [{ key: AUTHORITY, path: ca.pem }] }
        - name: own
          secret: { secretName: synod-keys, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
