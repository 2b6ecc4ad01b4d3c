# docs/operations/kubernetes.md has the steps. NAME stands for the name of the release.

# The name in the certificates. Default: NAME.
cluster: ""
clusterDomain: cluster.local
# Set it if pods have IPv6 addresses. Nodes then listen on [::], which also takes IPv4. Write [::] in node.config too.
ipv6: false

# Without services, there is one StatefulSet called NAME. Otherwise each entry is a StatefulSet, and overrides keys of `node`.
# Pods are named after their service, so give such a release a namespace of its own.
services: {}

node:
  # Required. Its entry point is your program, or synod.
  image: ""
  # Arguments before --config, such as [node] or [--service, orders].
  args: []
  replicas: 3
  # The number of pods that found the service's own pool of shards. Never change it later.
  poolFounders: 0
  # The node's file, as one text in TOML. The chart sets names, addresses, keys and the directory. A change replaces the pods.
  config: ""
  # Further variables, as in a container.
  env: []
  # Whether the program has routes of its own, on port 8000.
  app: true
  # Ports that get a Service and pass the network policy: app (as port 80) and operator (8080).
  expose: [app]
  resources:
    requests: { cpu: 250m, memory: 1Gi }
    limits: { memory: 1Gi }
  storage: 10Gi
  storageClass: ""
  nodeSelector: {}
  tolerations: []
  imagePullSecrets: []
  # An existing account for the nodes and restore jobs. The chart does not mount its token.
  serviceAccountName: ""
  # Any new text replaces the pods, in place of `kubectl rollout restart`.
  restartedAt: ""
  # Replaces a pod against the answer of `may-stop`, if all others are ready. Always on with one or two voters or poolFounders.
  acceptOutage: false

# The job that replaces pods: docs/operations/kubernetes.md.
rollout:
  # Needs sh, awk, curl and kubectl. Default: docker.io/alpine/kubectl:1.34.1.
  image: ""
  # Lets a service mesh add its sidecar. Only a native sidecar lets the job end.
  sidecar: false

# The first pods of one service found the cluster. This cannot change later. A new cluster refuses a count of 2.
voters:
  service: ""
  count: 3

spread:
  # Each pod of a service needs a machine of its own. Turn it off only for a trial.
  machines: true
  # DoNotSchedule enforces an even spread over zones, and needs a zone on every machine.
  zones: ScheduleAnyway

# With an issuer, cert-manager's csi-driver creates and renews each pod's key. Otherwise keys come from create-keys.
certManager:
  issuer: ""
  kind: Issuer
  group: cert-manager.io

# The certificate of port 8080, which receives tokens. Empty means `own`, and refuses an upgrade that would change to it.
#   own        each node's own, for the name POD.CLUSTER.synod
#   shared     http.pem of the secret NAME-keys, for the names of the Services. `true` means the same.
#   clearText  none: anybody who reads the cluster's network gets the tokens
https: ""
# Admits only the cluster's pods, the rollout job, Prometheus, and callers of exposed ports.
networkPolicy: true

monitoring:
  # The namespace of Prometheus.
  namespace: monitoring
  # Creates a PodMonitor with these labels, for the Prometheus operator. Pods always have prometheus.io annotations.
  podMonitor: false
  labels: {}

# The voters' service writes the backups. The secret NAME-backup has the variables for the bucket.
backup:
  # Such as s3://backups/shop. SYNOD_BACKUP_DIRECTORY in that secret does the same.
  url: ""
  intervalMs: 3600000
  keep: 24
  # Time between two segments of the continuous backup, from 1000 up to intervalMs. Default: that of the nodes, 10000.
  # "0", in quotes, leaves only full backups.
  logIntervalMs: ""

restore:
  # The URL of one backup. While it is set, jobs fill new volumes and no node runs.
  from: ""
  # Makes `from` a place, such as s3://backups/shop, and takes its latest point.
  newest: false
  # Makes `from` a place, and takes its last point up to this time, such as "2026-12-24T18:00:00Z".
  at: ""
  # Such as [--floor, "2199023255552"].
  args: []

# For volumes from before a finished upgrade to 0.4.0. `stop` ends all pods. `start` then migrates each volume before its node starts.
migrate: ""
