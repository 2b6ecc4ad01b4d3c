{{/* The parts that nodes and jobs share. `root` is the chart's context, and `it` an entry of synod.services. */}}

{{/* Also takes the `labels` of the pods that it spreads. */}}
{{- define "synod.pod" -}}
automountServiceAccountToken: false
{{ include "synod.podSettings" .it }}
{{- if .root.Values.spread.machines }}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {{ toJson .labels }}
{{- end }}
topologySpreadConstraints:
  - topologyKey: topology.kubernetes.io/zone
    maxSkew: 1
    whenUnsatisfiable: {{ .root.Values.spread.zones }}
    labelSelector:
      matchLabels: {{ toJson .labels }}
{{- end }}

{{- define "synod.podSettings" -}}
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 7400
  runAsGroup: 7400
  fsGroup: 7400
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- range $key, $value := pick . "nodeSelector" "tolerations" "imagePullSecrets" "serviceAccountName" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "synod.container" -}}
image: {{ quote .image }}
resources: {{ toJson .resources }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{/* A list as strings. toString would give a large number an exponent. */}}
{{- define "synod.args" -}}
{{- $words := list -}}
{{- range . }}{{ $words = append $words (ternary . (toJson .) (kindIs "string" .)) }}{{ end -}}
{{- toJson $words -}}
{{- end }}

{{/* The variables that follow SYNOD_NODE. */}}
{{- define "synod.env" -}}
{{- $values := .root.Values -}}
{{- $name := .root.Release.Name -}}
{{- $voters := $values.voters.service | default $name -}}
{{- $any := ternary "[::]" "0.0.0.0" ($values.ipv6 | default false) -}}
{{- $authority := include "synod.authority" .root -}}
{{- /* A short name could resolve in a public top-level domain. */ -}}
{{- $domain := printf ".%s-peers.$(POD_NAMESPACE).svc.%s:7400" $name $values.clusterDomain -}}
- { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
- { name: SYNOD_ZONE, valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } } }
- { name: SYNOD_CLUSTER, value: {{ $values.cluster | default $name | quote }} }
- { name: SYNOD_DIRECTORY, value: /var/lib/synod/data }
- { name: TMPDIR, value: /var/lib/synod }
- { name: SYNOD_JOIN, value: {{ include "synod.pods" (list $voters $values.voters.count $domain) }} }
- { name: SYNOD_LISTEN_ADVERTISE, value: "$(SYNOD_NODE){{ $domain }}" }
- { name: SYNOD_LISTEN_QUIC, value: "{{ $any }}:7400" }
- { name: SYNOD_LISTEN_HTTP, value: "{{ $any }}:8080" }
- { name: SYNOD_TLS_AUTHORITY, value: {{ $authority }} }
- { name: SYNOD_TLS_CERTIFICATE, value: /etc/synod/own/tls.crt }
- { name: SYNOD_TLS_KEY, value: /etc/synod/own/tls.key }
- { name: SYNOD_HTTP_TOKENS, value: /etc/synod/keys/tokens.toml }
{{- $https := include "synod.https" .root }}
{{- if eq $https "own" }}
- { name: SYNOD_HTTP_CERTIFICATE, value: /etc/synod/own/tls.crt }
- { name: SYNOD_HTTP_KEY, value: /etc/synod/own/tls.key }
- { name: SYNOD_ADDR, value: "https://localhost:8080" }
- { name: SYNOD_CA, value: {{ $authority }} }
{{- else if eq $https "shared" }}
- { name: SYNOD_HTTP_CERTIFICATE, value: /etc/synod/keys/http.pem }
- { name: SYNOD_HTTP_KEY, value: /etc/synod/keys/http-key.pem }
- { name: SYNOD_ADDR, value: "https://localhost:8080" }
- { name: SYNOD_CA, value: /etc/synod/keys/http.pem }
{{- else }}
- { name: SYNOD_HTTP_ALLOW_CLEAR_TEXT, value: "true" }
{{- end }}
{{- if .it.app }}
- { name: SYNOD_LISTEN_APP, value: "{{ $any }}:8000" }
- { name: SYNOD_REGISTRY_ADDRESS, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
{{- end }}
{{- if int .it.poolFounders }}
- { name: SYNOD_POOL_FOUNDERS, value: {{ include "synod.pods" (list .it.name .it.poolFounders "") }} }
{{- end }}
{{- if .it.votes }}
- { name: SYNOD_MEMBERS_VOTERS, value: {{ include "synod.pods" (list $voters $values.voters.count "") }} }
- { name: SYNOD_BACKUP_INTERVAL_MS, value: "{{ int64 $values.backup.intervalMs }}" }
- { name: SYNOD_BACKUP_KEEP, value: "{{ int64 $values.backup.keep }}" }
{{- /* The number 0 sets nothing, because --reuse-values brings it from the chart of 0.4.0. Only --set gives an int64. */}}
{{- if and (kindIs "int64" $values.backup.logIntervalMs) (not $values.backup.logIntervalMs) }}
{{- fail "to turn the continuous backup off, write --set-string backup.logIntervalMs=0" }}
{{- end }}
{{- with $values.backup.logIntervalMs }}
{{- if and (int64 .) (or (lt (int64 .) 1000) (gt (int64 .) (int64 $values.backup.intervalMs))) }}
{{- fail "backup.logIntervalMs has to be from 1000 up to backup.intervalMs" }}
{{- end }}
- { name: SYNOD_BACKUP_LOG_INTERVAL_MS, value: "{{ int64 . }}" }
{{- end }}
{{- with $values.backup.url }}
- { name: SYNOD_BACKUP_DIRECTORY, value: {{ quote . }} }
{{- end }}
{{- end }}
{{- range .it.env }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* The file with the authority of the nodes. Takes the chart's context. */}}
{{- define "synod.authority" -}}
/etc/synod/{{ if .Values.certManager.issuer }}own/ca.crt{{ else }}keys/ca.pem{{ end }}
{{- end }}

{{/* A private authority of the bucket, and credentials that the kubelet renews. The secret's other keys stay out of the volume. */}}
{{- define "synod.bucketVolume" -}}
- name: bucket
  secret: { secretName: {{ .Release.Name }}-backup, optional: true, items: [{ key: AUTHORITY, path: ca.pem }, { key: CREDENTIALS, path: credentials }] }
{{- end }}

{{- define "synod.claim" -}}
accessModes: [ReadWriteOnce]
resources:
  requests: { storage: {{ toJson .storage }} }
{{- with .storageClass }}
storageClassName: {{ quote . }}
{{- end }}
{{- end }}
