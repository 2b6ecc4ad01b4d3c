{{- $name := .Release.Name }}
{{- if and .Values.restore.from .Release.IsUpgrade }}
{{- fail "restore.from is only for `helm install`, because a restore needs a new cluster: set it to an empty text" }}
{{- end }}
{{- if and (or .Values.restore.newest .Values.restore.at) .Release.IsInstall (not .Values.restore.from) }}
{{- fail "restore.newest or restore.at needs restore.from, such as s3://backups/shop" }}
{{- end }}
{{- if and .Values.restore.newest .Values.restore.at }}
{{- fail "restore.newest and restore.at both choose the point to restore: set only one of them" }}
{{- end }}
{{- $args := .Values.restore.args | default list }}
{{- if .Values.restore.newest }}{{ $args = prepend $args "--newest" }}{{ end }}
{{- with .Values.restore.at }}{{ $args = concat (list "--at" .) $args }}{{ end }}
{{- range $it := include "synod.services" . | fromJson }}
{{- range until (int $it.founders) }}
{{- $pod := printf "%s-%d" $it.name . }}
{{- $labels := dict "app" (printf "%s-restore" $name) "service" $it.name }}
{{- if not $.Values.restore.from }}
{{- with lookup "batch/v1" "Job" $.Release.Namespace (printf "restore-%s" $pod) }}
{{- if not .status.succeeded }}
{{- fail (printf "the job restore-%s has not succeeded, so its node has no data: wait for it, or read its log" $pod) }}
{{- end }}
{{- end }}
{{- else }}
---
# The StatefulSet finds this claim by its name.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $pod }}
  labels: {{ toJson $it.labels }}
  # The next step no longer renders the claim, and no tool may delete it then.
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    argocd.argoproj.io/compare-options: IgnoreExtraneous
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  {{- include "synod.claim" $it | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: restore-{{ $pod }}
spec:
  backoffLimit: 3
  template:
    metadata:
      labels: {{ toJson $labels }}
      # A sidecar would keep the job from ending.
      annotations: { sidecar.istio.io/inject: "false", linkerd.io/inject: disabled }
    spec:
      # Spread like the nodes, because a volume may stay on the machine or in the zone of its first pod.
      {{- include "synod.pod" (dict "root" $ "it" $it "labels" $labels) | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: restore
          {{- include "synod.container" $it | nindent 10 }}
          args: {{ concat (list "restore" $.Values.restore.from "--partly" "--config" (printf "/etc/synod/config/%s.toml" $it.name)) $args | include "synod.args" }}
          # Without the secret, the job has to run and fail. That marks the volume, so that no node starts empty on it.
          envFrom:
            - secretRef: { name: {{ $name }}-backup, optional: true }
          env:
            - { name: SYNOD_NODE, value: {{ $pod }} }
            {{- include "synod.env" (dict "root" $ "it" $it) | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/synod }
            - { name: config, mountPath: /etc/synod/config }
            - { name: bucket, mountPath: /etc/synod/bucket }
      volumes:
        - name: data
          persistentVolumeClaim: { claimName: data-{{ $pod }} }
        - name: config
          configMap: { name: {{ $name }}-config }
        {{- include "synod.bucketVolume" $ | nindent 8 }}
{{- end }}
{{- end }}
{{- end }}
{{- if .Values.restore.from }}
---
# Argo CD has no `lookup`. It applies this later wave only after all jobs have succeeded, so its sync waits for them or fails.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-after-restore
  annotations: { argocd.argoproj.io/sync-wave: "1" }
{{- end }}
