# Three nodes of the cluster "shop", each on a machine of its own. ../container/Containerfile builds their image.
#
# Create the keys first, and a certificate for HTTPS with the names of the services below:
#
#   synod ca init --dir ca --cluster shop       # ca/ca-key.pem stays with you
#   for n in 0 1 2; do synod ca issue --dir ca --name synod-$n --out keys; done
#   cp ca/ca.pem keys/
#   synod token create --name operator --read "" --write "" --administer --file keys/tokens.toml >keys/operator.token
#   names=DNS:localhost,DNS:synod,DNS:synod-0.synod-peers,DNS:synod-1.synod-peers,DNS:synod-2.synod-peers
#   openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -subj /CN=synod \
#     -addext subjectAltName=$names -addext basicConstraints=critical,CA:FALSE -keyout keys/http-key.pem -out keys/http.pem
#   kubectl create secret generic synod-keys --from-file=keys
#   kubectl apply -f synod.yaml
#
# Run commands in a pod. Nodes accept changes of the cluster from their own machine only.
#
#   kubectl exec synod-0 -- synod status --addr https://localhost:8080 --ca /etc/synod/keys/http.pem
#   kubectl exec synod-0 -- sh -c 'kill -USR1 1'       # reads renewed certificates of nodes from the secret
#
# A fourth node needs its keys in the secret. Scale to 4, then run `synod member add synod-3` in a pod to give it a vote.
# To remove it, scale to 3 and run `synod nodes remove synod-3`. Do not drain it: its container would start again and join.
apiVersion: v1
kind: ConfigMap
metadata:
  name: synod
data:
  # The same for all pods. Variables of the StatefulSet add what differs.
  node.toml: |
    cluster = "shop"
    directory = "/var/lib/synod/data"
    join = ["synod-0.synod-peers:7400", "synod-1.synod-peers:7400", "synod-2.synod-peers:7400"]

    [listen]
    quic = "0.0.0.0:7400"
    http = "0.0.0.0:8080"

    [http]
    certificate = "keys/http.pem"
    key = "keys/http-key.pem"
    tokens = "keys/tokens.toml"

    [members]
    voters = ["synod-0", "synod-1", "synod-2"]

    [tls]
    authority = "keys/ca.pem"
---
# Gives each pod a name. The others find it by this name when its address has changed.
apiVersion: v1
kind: Service
metadata:
  name: synod-peers
spec:
  clusterIP: None
  # Nodes must find each other to elect a leader, and are ready only when they have one.
  publishNotReadyAddresses: true
  selector: { app: synod }
  ports:
    - { name: quic, port: 7400, protocol: UDP }
---
# For clients: https://synod:8080. Every ready node answers for the whole cluster.
apiVersion: v1
kind: Service
metadata:
  name: synod
spec:
  selector: { app: synod }
  ports:
    - { name: https, port: 8080 }
---
# One of three voters may be down. Set 2 for five voters.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: synod
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: synod }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: synod
spec:
  serviceName: synod-peers
  replicas: 3
  # The first pod is ready only when a second one runs. With the default policy, the second would wait for the first.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: synod }
  template:
    metadata:
      labels: { app: synod }
    spec:
      # The node ends within a second or two after the pause of preStop. Maximum 25 seconds together.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 7400
        runAsGroup: 7400
        fsGroup: 7400
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: { app: synod }
      containers:
        - name: synod
          image: synod:0.2.0
          env:
            - name: SYNOD_NODE
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: SYNOD_LISTEN_ADVERTISE, value: "$(SYNOD_NODE).synod-peers:7400" }
            - { name: SYNOD_TLS_CERTIFICATE, value: "keys/$(SYNOD_NODE).pem" }
            - { name: SYNOD_TLS_KEY, value: "keys/$(SYNOD_NODE)-key.pem" }
            # For commands that you run in the pod. The node does not use it.
            - name: SYNOD_TOKEN
              valueFrom: { secretKeyRef: { name: synod-keys, key: operator.token } }
          ports:
            - { name: quic, containerPort: 7400, protocol: UDP }
            - { name: https, containerPort: 8080 }
          # The node answers after it has read its log. This can take minutes if the log is long.
          startupProbe:
            httpGet: { path: /healthz, port: https, scheme: HTTPS }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /healthz, port: https, scheme: HTTPS }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: https, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            # Serves until the service sends no more clients to this pod.
            preStop: { exec: { command: [sleep, "5"] } }
          resources:
            requests: { cpu: 500m, memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/synod }
            - { name: config, mountPath: /etc/synod/node.toml, subPath: node.toml }
            - { name: keys, mountPath: /etc/synod/keys }
      volumes:
        - name: config
          configMap: { name: synod }
        - name: keys
          secret: { secretName: synod-keys, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
