{{/* The parts of the jobs that Helm runs around a change. Each takes `root`, a `name` and its `annotations`. */}}

{{/* An account and its role, to which the caller adds `rules`. */}}
{{- define "synod.account" -}}
{{- $metadata := pick . "name" "annotations" | toJson -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{ $metadata }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{ $metadata }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .name }} }
subjects: [{ kind: ServiceAccount, name: {{ .name }} }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{ $metadata }}
{{- end }}

{{/* Also takes `account`, `retries` and `command`. It ends within the container, so the caller can add keys. */}}
{{- define "synod.hook" -}}
{{- /* With --reuse-values, a release of an earlier chart lacks the defaults of values.yaml. */ -}}
{{- $rollout := .root.Values.rollout | default dict -}}
{{- $voters := get (include "synod.services" .root | fromJson) (.root.Values.voters.service | default .root.Release.Name) -}}
{{- $resources := fromYaml "{ requests: { cpu: 50m, memory: 64Mi }, limits: { cpu: 500m, memory: 256Mi } }" -}}
apiVersion: batch/v1
kind: Job
metadata: {{ pick . "name" "annotations" | toJson }}
spec:
  backoffLimit: {{ .retries }}
  ttlSecondsAfterFinished: 300
  template:
    metadata:
      labels: { app: {{ .name }} }
      {{- if not $rollout.sidecar }}
      annotations: { sidecar.istio.io/inject: "false", linkerd.io/inject: disabled }
      {{- end }}
    spec:
      {{- include "synod.podSettings" (set $voters "serviceAccountName" .account) | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: job
          {{- include "synod.container" (dict "image" ($rollout.image | default "docker.io/alpine/kubectl:1.34.1") "resources" $resources) | nindent 10 }}
          command: {{ toJson .command }}
{{- end }}
