# The shop as microservices, at http://gateway. deploy/container/shop.Containerfile builds the image.
#
#   deploy/helm/create-keys shop gateway-{0,1} {orders,stock,payment}-{0,1,2} provider-0
#   kubectl delete job shop-rollout --ignore-not-found
#   kubectl apply -f deploy/kubernetes/shop.yaml
#
# The cluster takes no backups until the secret shop-backup names a place for them.
#
# docs/operations/kubernetes.md has the further steps. `python3 .ci/checks/helm_chart.py --write` generates this file from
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
        - podSelector:
            matchLabels: { app: shop-rollout }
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
kind: ServiceAccount
metadata: {"name":"shop-rollout"}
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
  rollout.sh: "# Replaces the outdated pods of a release, and ends when all pods are current and ready. It can be killed at any point.\n# templates/rollout.yaml sets its variables. docs/operations/kubernetes.md has the rules.\nset -euf\ntrap 'exit 143' TERM\n\n# Prints NAME,STATE,REVISION,UID,IP,CERTIFICATE for each pod, in the order of replacement. Prints nothing while the controller is behind.\nlist_pods() {\n    sets=$(kubectl get statefulsets -o \"jsonpath={range .items[*]}set,{.metadata.name},{.spec.replicas},\\\n{.status.updateRevision},{.metadata.generation},{.status.observedGeneration} {end}\") || return\n    pods=$(kubectl get pods -l \"app=$RELEASE,controller-revision-hash\" -o \"jsonpath={range .items[*]}pod,{.metadata.name},\\\n{.metadata.deletionTimestamp},{.status.conditions[?(@.type=='Ready')].status},\\\n{.status.containerStatuses[?(@.name=='$RELEASE')].started},\\\n{.metadata.labels.controller-revision-hash},{.metadata.uid},{.status.podIP},\\\n{.spec.containers[?(@.name=='$RELEASE')].env[?(@.name=='SYNOD_HTTP_CERTIFICATE')].value} {end}\") || return\n    printf '%s\\n' $sets $pods | awk -F, -v OFS=, -v services=\"$SERVICES\" '\n        $1 == \"set\" && $5 == $6 { replicas[$2] = $3; wanted[$2] = $4 }\n        $1 == \"pod\" {\n            state[$2] = $3 != \"\" ? \"absent\" : $4 == \"True\" ? \"serving\" : $5 == \"true\" ? \"running\" : \"down\"\n            revision[$2] = $6; uid[$2] = $7; ip[$2] = $8; certificate[$2] = $9\n        }\n        END {\n            count = split(services, sets, \" \")\n            for (i = 1; i <= count; i++) if (!(sets[i] in wanted)) exit\n            for (i = 1; i <= count; i++) for (n = replicas[sets[i]] - 1; n >= 0; n--) {\n                pod = sets[i] \"-\" n\n                if (!(pod in state) || state[pod] == \"absent\") print pod, \"absent,current\"\n                else print pod, state[pod], (revision[pod] == wanted[sets[i]] ? \"current\" : \"outdated\"), uid[pod], ip[pod], certificate[pod]\n                delete state[pod]\n            }\n            for (pod in state) if (state[pod] == \"absent\") print pod, \"absent,current\"\n        }'\n}\n\n# Sets the variables of one line of list_pods.\nselect_pod() {\n    IFS=, read -r name state revision uid ip certificate <<END\n$1\nEND\n    case $certificate in\n        '') https=clearText ;;\n        */keys/http.pem) https=shared ;;\n        *) https=own ;;\n    esac\n}\n\ncontains() { case \" $1 \" in *\" $2 \"*) ;; *) return 1 ;; esac }\n\n# Prints the HTTP status of a pod for a path, or 000. It connects by address, because DNS lags behind a new pod.\n# The pod's own definition gives the scheme, because an upgrade may change it.\nhttp_status() (\n    select_pod \"$1\"\n    case $https in\n        clearText) scheme=http host=$name.$DOMAIN authority='' ;;\n        shared) scheme=https host=$name.$DOMAIN authority=$SHARED_CERTIFICATE ;;\n        own) scheme=https host=$name.$CLUSTER.synod authority=$AUTHORITY ;;\n    esac\n    echo \"Authorization: Bearer $TOKEN\" | curl --silent --show-error --max-time 15 --noproxy '*' --header @- ${authority:+--cacert \"$authority\"} \\\n        --resolve \"$host:8080:$ip\" --output /dev/null --write-out '%{http_code}' \"$scheme://$host:8080$2\" || true\n)\n\n# Argo CD and `helm template` hide an upgrade from the chart. So without the value `https`, the job changes no pod's scheme.\ncheck_scheme() {\n    [ -n \"${HTTPS_ADVICE-}\" ] || return 0\n    for pod in $pods; do\n        select_pod \"$pod\"\n        if [ \"$revision\" = outdated ] && [ \"$https\" != own ]; then\n            echo \"$name has https=$https, and would get https=own. $HTTPS_ADVICE\"\n            exit 1\n        fi\n    done\n}\n\n# The probe also passes with a full disk, and at a node of 0.2.1 that still catches up. So /readyz decides.\nclassify_pods() {\n    unready='' outdated_ready='' outdated_unready='' outdated_serving='' current_unready='' ready_pod=''\n    for pod in $pods; do\n        select_pod \"$pod\"\n        if [ \"$state\" = serving ] && [ \"$(http_status \"$pod\" /readyz)\" = 200 ]; then\n            ready_pod=${ready_pod:-$pod}\n            contains \"$seen_ready\" \"$name\" || seen_ready=\"$seen_ready $name\"\n            [ \"$revision\" = current ] || outdated_ready=\"$outdated_ready $pod\"\n        else\n            unready=\"$unready $name\"\n            case $revision,$state in\n                current,*) current_unready=$name ;;\n                *,serving) outdated_serving=\"$outdated_serving $pod\" ;;\n                *) outdated_unready=\"$outdated_unready $pod\" ;;\n            esac\n        fi\n    done\n    # The budget refuses to evict a pod that serves until the others serve too.\n    outdated_unready=$outdated_unready$outdated_serving\n}\n\n# Asks the pod $1 about the selected one. 404 comes from 0.2.0, or for a node that has never joined.\nmay_stop() {\n    status=$(http_status \"$1\" \"/status/may-stop?nodes=$name\")\n    [ \"$status\" != 200 ] || return 0\n    refusals=\"$refusals; \\`synod nodes may-stop $name\\` does not agree (HTTP $status)\"\n    [ \"${unready:- $name}\" = \" $name\" ] && { [ \"$status\" = 404 ] || contains \"$ACCEPT_OUTAGE\" \"${name%-*}\"; }\n}\n\n# An eviction takes the disruption budget, so it cannot coincide with the drain of a machine or with a second job.\nreplace() {\n    echo \"replacing $name, which is $state\"\n    path=/api/v1/namespaces/$POD_NAMESPACE/pods/$name options=\"{\\\"preconditions\\\":{\\\"uid\\\":\\\"$uid\\\"}}\"\n    if [ \"$state\" = serving ]; then\n        printf '{\"apiVersion\":\"policy/v1\",\"kind\":\"Eviction\",\"metadata\":{\"name\":\"%s\"},\"deleteOptions\":%s}' \"$name\" \"$options\" |\n            kubectl create --raw \"$path/eviction\" -f -\n    else\n        echo \"$options\" | kubectl delete --raw \"$path\" -f -\n    fi >/dev/null || echo \"Kubernetes did not confirm the removal of $name\"\n}\n\nreplace_next() {\n    # These may need each other to become ready. A pod that crashes later keeps its revision while the new one fails.\n    for pod in $outdated_unready; do\n        select_pod \"$pod\"\n        if [ \"$state\" = down ] && ! contains \"$seen_ready\" \"$name\"; then replace && return; fi\n    done\n    [ -z \"$current_unready\" ] || return 0\n    # A node that is unready may still vote.\n    for pod in $outdated_unready; do\n        select_pod \"$pod\"\n        if [ \"$state\" = down ] || may_stop \"${ready_pod:-$pod}\"; then replace && return; fi\n    done\n    [ -z \"$unready\" ] || return 0\n    service=''\n    for pod in $outdated_ready; do\n        select_pod \"$pod\"\n        if [ \"${service:=${name%-*}}\" = \"${name%-*}\" ] && may_stop \"$pod\"; then replace && return; fi\n    done\n}\n\nseen_ready=''\nwhile :; do\n    pods=$(list_pods)\n    refusals='' report=\"waiting for the controller of the StatefulSets $SERVICES\"\n    if [ -n \"$pods\" ]; then\n        check_scheme\n        classify_pods\n        [ -n \"$unready$outdated_ready\" ] || break\n        replace_next\n        report=\"not ready:${unready:- none}$refusals\"\n    fi\n    [ \"$report\" = \"${last_report-}\" ] || echo \"$report\"\n    last_report=$report\n    sleep 2\ndone\necho \"all pods are current and ready\"\n"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {"name":"shop-rollout"}
rules:
  - { apiGroups: [apps], resources: [statefulsets], verbs: [list] }
  - { apiGroups: [""], resources: [pods], verbs: [list, delete] }
  - { apiGroups: [""], resources: [pods/eviction], verbs: [create] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {"name":"shop-rollout"}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: shop-rollout }
subjects: [{ kind: ServiceAccount, name: shop-rollout }]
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
  # RollingUpdate would stop a pod while another is unready. The job shop-rollout replaces them.
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  selector:
    matchLabels: {"app":"shop","service":"gateway"}
  template:
    metadata:
      labels: {"app":"shop","service":"gateway"}
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "8080", prometheus.io/scheme: https, synod/checksum: "a7b7a7ab49547c84" }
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
      terminationGracePeriodSeconds: 60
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
            - { name: SYNOD_HTTP_CERTIFICATE, value: /etc/synod/own/tls.crt }
            - { name: SYNOD_HTTP_KEY, value: /etc/synod/own/tls.key }
            - { name: SYNOD_ADDR, value: "https://localhost:8080" }
            - { name: SYNOD_CA, value: /etc/synod/keys/ca.pem }
            - { name: SYNOD_LISTEN_APP, value: "0.0.0.0:8000" }
            - { name: SYNOD_REGISTRY_ADDRESS, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
          ports:
            - { name: quic, containerPort: 7400, protocol: UDP }
            - { name: operator, containerPort: 8080 }
            - { name: app, containerPort: 8000 }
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
            httpGet:
              path: /servingz?after_ready
              port: operator
              scheme: HTTPS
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
          requests: { storage: "10Gi" }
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
  # RollingUpdate would stop a pod while another is unready. The job shop-rollout replaces them.
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  selector:
    matchLabels: {"app":"shop","service":"orders"}
  template:
    metadata:
      labels: {"app":"shop","service":"orders"}
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "8080", prometheus.io/scheme: https, synod/checksum: "62f9fc4fbec6cb24" }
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
      terminationGracePeriodSeconds: 60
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
            - { name: SYNOD_HTTP_CERTIFICATE, value: /etc/synod/own/tls.crt }
            - { name: SYNOD_HTTP_KEY, value: /etc/synod/own/tls.key }
            - { name: SYNOD_ADDR, value: "https://localhost:8080" }
            - { name: SYNOD_CA, value: /etc/synod/keys/ca.pem }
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
            httpGet: { path: /healthz, port: operator, scheme: HTTPS }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /healthz, port: operator, scheme: HTTPS }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /servingz?after_ready
              port: operator
              scheme: HTTPS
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
          secret: { secretName: shop-backup, optional: true, items: [{ key: AUTHORITY, path: ca.pem }, { key: CREDENTIALS, path: credentials }] }
        - name: own
          secret: { secretName: orders-keys, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: "10Gi" }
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
  # RollingUpdate would stop a pod while another is unready. The job shop-rollout replaces them.
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  selector:
    matchLabels: {"app":"shop","service":"payment"}
  template:
    metadata:
      labels: {"app":"shop","service":"payment"}
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "8080", prometheus.io/scheme: https, synod/checksum: "4f53cda18c2baa0c" }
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
      terminationGracePeriodSeconds: 60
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
            - { name: SYNOD_HTTP_CERTIFICATE, value: /etc/synod/own/tls.crt }
            - { name: SYNOD_HTTP_KEY, value: /etc/synod/own/tls.key }
            - { name: SYNOD_ADDR, value: "https://localhost:8080" }
            - { name: SYNOD_CA, value: /etc/synod/keys/ca.pem }
            - { name: SYNOD_LISTEN_APP, value: "0.0.0.0:8000" }
            - { name: SYNOD_REGISTRY_ADDRESS, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: SYNOD_POOL_FOUNDERS, value: '["payment-0","payment-1","payment-2"]' }
          ports:
            - { name: quic, containerPort: 7400, protocol: UDP }
            - { name: operator, containerPort: 8080 }
            - { name: app, containerPort: 8000 }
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
            httpGet:
              path: /servingz?after_ready
              port: operator
              scheme: HTTPS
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
          requests: { storage: "10Gi" }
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
  # RollingUpdate would stop a pod while another is unready. The job shop-rollout replaces them.
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  selector:
    matchLabels: {"app":"shop","service":"provider"}
  template:
    metadata:
      labels: {"app":"shop","service":"provider"}
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "8080", prometheus.io/scheme: https, synod/checksum: "4f53cda18c2baa0c" }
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
      terminationGracePeriodSeconds: 60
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
            - { name: SYNOD_HTTP_CERTIFICATE, value: /etc/synod/own/tls.crt }
            - { name: SYNOD_HTTP_KEY, value: /etc/synod/own/tls.key }
            - { name: SYNOD_ADDR, value: "https://localhost:8080" }
            - { name: SYNOD_CA, value: /etc/synod/keys/ca.pem }
            - { name: SYNOD_LISTEN_APP, value: "0.0.0.0:8000" }
            - { name: SYNOD_REGISTRY_ADDRESS, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: SYNOD_POOL_FOUNDERS, value: '["provider-0"]' }
          ports:
            - { name: quic, containerPort: 7400, protocol: UDP }
            - { name: operator, containerPort: 8080 }
            - { name: app, containerPort: 8000 }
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
            httpGet:
              path: /servingz?after_ready
              port: operator
              scheme: HTTPS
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
          requests: { storage: "10Gi" }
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
  # RollingUpdate would stop a pod while another is unready. The job shop-rollout replaces them.
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  selector:
    matchLabels: {"app":"shop","service":"stock"}
  template:
    metadata:
      labels: {"app":"shop","service":"stock"}
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "8080", prometheus.io/scheme: https, synod/checksum: "4f53cda18c2baa0c" }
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
      terminationGracePeriodSeconds: 60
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
            - { name: SYNOD_HTTP_CERTIFICATE, value: /etc/synod/own/tls.crt }
            - { name: SYNOD_HTTP_KEY, value: /etc/synod/own/tls.key }
            - { name: SYNOD_ADDR, value: "https://localhost:8080" }
            - { name: SYNOD_CA, value: /etc/synod/keys/ca.pem }
            - { name: SYNOD_LISTEN_APP, value: "0.0.0.0:8000" }
            - { name: SYNOD_REGISTRY_ADDRESS, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: SYNOD_POOL_FOUNDERS, value: '["stock-0","stock-1","stock-2"]' }
          ports:
            - { name: quic, containerPort: 7400, protocol: UDP }
            - { name: operator, containerPort: 8080 }
            - { name: app, containerPort: 8000 }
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
            httpGet:
              path: /servingz?after_ready
              port: operator
              scheme: HTTPS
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
          requests: { storage: "10Gi" }
---
apiVersion: batch/v1
kind: Job
metadata: {"annotations":{"argocd.argoproj.io/hook":"Sync","helm.sh/hook":"post-upgrade,post-rollback"},"name":"shop-rollout"}
spec:
  backoffLimit: 10
  ttlSecondsAfterFinished: 300
  template:
    metadata:
      labels: { app: shop-rollout }
      annotations: { sidecar.istio.io/inject: "false", linkerd.io/inject: disabled }
    spec:
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 7400
        runAsGroup: 7400
        fsGroup: 7400
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      serviceAccountName: "shop-rollout"
      restartPolicy: Never
      containers:
        - name: job
          image: "docker.io/alpine/kubectl:1.34.1"
          resources: {"limits":{"cpu":"500m","memory":"256Mi"},"requests":{"cpu":"50m","memory":"64Mi"}}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          command: ["sh","/etc/synod/config/rollout.sh"]
          env:
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: RELEASE, value: "shop" }
            - { name: SERVICES, value: "orders payment provider stock gateway" }
            - { name: ACCEPT_OUTAGE, value: "provider" }
            - { name: DOMAIN, value: "shop-peers.$(POD_NAMESPACE).svc.cluster.local" }
            - { name: TOKEN, valueFrom: { secretKeyRef: { name: shop-monitor, key: token } } }
            - { name: CLUSTER, value: "shop" }
            - { name: AUTHORITY, value: /etc/synod/keys/ca.pem }
            - { name: SHARED_CERTIFICATE, value: /etc/synod/keys/http.pem }
            - { name: HTTPS_ADVICE, value: "https: state how port 8080 is protected. Set https=own for each node's certificate, https=shared for http.pem, or https=clearText to send tokens unprotected" }
          volumeMounts:
            - { name: config, mountPath: /etc/synod/config }
            - { name: keys, mountPath: /etc/synod/keys }
      volumes:
        - name: config
          configMap: { name: shop-config, items: [{ key: rollout.sh, path: rollout.sh }] }
        - name: keys
          secret: { secretName: shop-keys, optional: true, items: [{ key: ca.pem, path: ca.pem }, { key: http.pem, path: http.pem }] }
