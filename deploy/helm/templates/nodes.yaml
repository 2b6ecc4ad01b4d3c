{{- $name := .Release.Name }}
{{- $services := include "synod.services" . | fromJson }}
{{- $https := include "synod.https" . }}
{{- $scheme := include "synod.scheme" . | upper }}
{{- $migrate := .Values.migrate | default "" }}
{{- include "synod.checkHttps" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  # Pods from the manifests of 0.2.0 need their own map, without this suffix, until they are replaced.
  name: {{ $name }}-config
data:
  {{- range $services }}
  {{ .name }}.toml: {{ .config | default "" | quote }}
  {{- end }}
  rollout.sh: {{ .Files.Get "rollout.sh" | quote }}
---
# One budget for all services, because votes and replicas of stores can move between them.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: {{ $name }} }
{{- range $services }}
{{- $voters := include "synod.pods" (list ($.Values.voters.service | default $name) $.Values.voters.count "") }}
{{- $present := lookup "apps/v1" "StatefulSet" $.Release.Namespace .name }}
{{- if and (eq $migrate "start") (dig "status" "replicas" 0 $present) (not (dig "spec" "template" "spec" "initContainers" list $present)) }}
  {{- fail (printf "migrate=start needs all nodes stopped, and %s has pods: first upgrade with migrate=stop" .name) }}
{{- end }}
{{- range $present | dig "spec" "template" "spec" "containers" list }}
  {{- range .env }}
    {{- if eq .name "SYNOD_MEMBERS_VOTERS" }}
      {{- if eq (squote .value) $voters }}{{ break }}{{ end }}
      {{- fail (printf "voters: %s founded the cluster, and that cannot change. Use `synod member` to move votes" .value) }}
    {{- end }}
  {{- end }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .name }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ if or $.Values.restore.from (eq $migrate "stop") }}0{{ else }}{{ .replicas }}{{ end }}
  # The first pod is ready only when the other founders run.
  podManagementPolicy: Parallel
  # RollingUpdate would stop a pod while another is unready. The job {{ $name }}-rollout replaces them.
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  selector:
    matchLabels: {{ toJson .labels }}
  template:
    metadata:
      labels: {{ toJson .labels }}
      {{- $checksum := list .config .restartedAt $.Values.node.restartedAt | compact | toJson | sha256sum | trunc 16 | quote }}
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "8080", prometheus.io/scheme: {{ lower $scheme }}, synod/checksum: {{ $checksum }} }
    spec:
      {{- include "synod.pod" (dict "root" $ "it" . "labels" .labels) | nindent 6 }}
      terminationGracePeriodSeconds: 60
      {{- if eq $migrate "start" }}
      initContainers:
        - name: migrate
          {{- include "synod.container" . | nindent 10 }}
          args: {{ list "migrate" "--config" (printf "/etc/synod/config/%s.toml" .name) "--all-stopped" | include "synod.args" }}
          env:
            - { name: SYNOD_NODE, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            {{- include "synod.env" (dict "root" $ "it" .) | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/synod }
            - { name: config, mountPath: /etc/synod/config }
      {{- end }}
      containers:
        - name: {{ $name }}
          {{- include "synod.container" . | nindent 10 }}
          args: {{ concat (.args | default list) (list "--config" (printf "/etc/synod/config/%s.toml" .name)) | include "synod.args" }}
          {{- if .votes }}
          # With SYNOD_BACKUP_DIRECTORY and the variables of a bucket, this secret turns backups on.
          envFrom:
            - secretRef: { name: {{ $name }}-backup, optional: {{ empty $.Values.backup.url }} }
          {{- end }}
          env:
            - { name: SYNOD_NODE, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            {{- include "synod.env" (dict "root" $ "it" .) | nindent 12 }}
          ports:
            - { name: quic, containerPort: 7400, protocol: UDP }
            - { name: operator, containerPort: 8080 }
            {{- if or .app (has "app" .expose) }}
            - { name: app, containerPort: 8000 }
            {{- end }}
          # The node answers after it has joined and read its log.
          startupProbe:
            httpGet: { path: /healthz, port: operator, scheme: {{ $scheme }} }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /healthz, port: operator, scheme: {{ $scheme }} }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /servingz?after_ready
              port: operator
              scheme: {{ $scheme }}
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            # The node serves until its Service sends no more clients to it.
            preStop: { sleep: { seconds: 5 } }
          volumeMounts:
            - { name: data, mountPath: /var/lib/synod }
            - { name: config, mountPath: /etc/synod/config }
            - { name: keys, mountPath: /etc/synod/keys }
            {{- if .votes }}
            - { name: bucket, mountPath: /etc/synod/bucket }
            {{- end }}
            {{- if $.Values.certManager.issuer }}
            - { name: own, mountPath: /etc/synod/own, readOnly: true }
            {{- else }}
            - { name: own, mountPath: /etc/synod/own/tls.crt, subPathExpr: $(SYNOD_NODE).pem }
            - { name: own, mountPath: /etc/synod/own/tls.key, subPathExpr: $(SYNOD_NODE)-key.pem }
            {{- end }}
      volumes:
        - name: config
          configMap: { name: {{ $name }}-config }
        - name: keys
          secret:
            secretName: {{ $name }}-keys
            defaultMode: 0440
            items:
              - { key: tokens.toml, path: tokens.toml }
              {{- if not $.Values.certManager.issuer }}
              - { key: ca.pem, path: ca.pem }
              {{- end }}
              {{- if eq $https "shared" }}
              - { key: http.pem, path: http.pem }
              - { key: http-key.pem, path: http-key.pem }
              {{- end }}
        {{- if .votes }}
        {{- include "synod.bucketVolume" $ | nindent 8 }}
        {{- end }}
        - name: own
          {{- if $.Values.certManager.issuer }}
          csi:
            driver: csi.cert-manager.io
            readOnly: true
            volumeAttributes:
              csi.cert-manager.io/issuer-name: {{ quote $.Values.certManager.issuer }}
              csi.cert-manager.io/issuer-kind: {{ quote $.Values.certManager.kind }}
              csi.cert-manager.io/issuer-group: {{ quote $.Values.certManager.group }}
              csi.cert-manager.io/common-name: ${POD_NAME}
              # Commands in the pod ask localhost.
              csi.cert-manager.io/dns-names: ${POD_NAME}.{{ $.Values.cluster | default $name }}.synod{{ if eq $https "own" }},localhost{{ end }}
              csi.cert-manager.io/key-usages: digital signature,server auth,client auth
              csi.cert-manager.io/key-encoding: PKCS8
              csi.cert-manager.io/fs-group: "7400"
              # Renewed before a node warns of its end.
              csi.cert-manager.io/duration: 2160h
              csi.cert-manager.io/renew-before: 1080h
          {{- else }}
          secret: { secretName: {{ .name }}-keys, defaultMode: 0440 }
          {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "synod.claim" . | nindent 8 }}
{{- end }}
