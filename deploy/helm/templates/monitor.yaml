{{- if .Values.monitoring.podMonitor }}
{{- $name := .Release.Name }}
{{- $https := include "synod.https" . }}
{{- /* An endpoint has one server name, so each pod with its own certificate gets an endpoint. The empty name stands for all pods. */}}
{{- $pods := list "" }}
{{- if eq $https "own" }}
  {{- if .Values.certManager.issuer }}
    {{- fail "monitoring.podMonitor: no secret has the authority of certManager.issuer, so Prometheus cannot check the nodes. Set https=shared" }}
  {{- end }}
  {{- $pods = list }}
  {{- range $it := include "synod.services" . | fromJson }}
    {{- range until (int $it.replicas) }}{{ $pods = append $pods (printf "%s-%d" $it.name .) }}{{ end }}
  {{- end }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{ toJson .Values.monitoring.labels }}
spec:
  selector:
    matchLabels: { app: {{ $name }} }
  podMetricsEndpoints:
    {{- range $pod := $pods }}
    - port: operator
      authorization:
        credentials: { name: {{ $name }}-monitor, key: token }
      scheme: {{ include "synod.scheme" $ }}
      {{- if eq $https "own" }}
      tlsConfig:
        serverName: {{ $pod }}.{{ $.Values.cluster | default $name }}.synod
        ca:
          secret: { name: {{ $name }}-keys, key: ca.pem }
      {{- else if eq $https "shared" }}
      tlsConfig:
        serverName: {{ $name }}
        ca:
          secret: { name: {{ $name }}-keys, key: http.pem }
      {{- end }}
      relabelings:
        {{- if $pod }}
        - { action: keep, sourceLabels: [__meta_kubernetes_pod_name], regex: {{ regexQuoteMeta $pod | quote }} }
        {{- end }}
        # The alerts expect this job.
        - { targetLabel: job, replacement: synod }
        - { targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
    {{- end }}
{{- end }}
