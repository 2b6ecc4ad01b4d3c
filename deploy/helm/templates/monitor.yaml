{{- if .Values.monitoring.podMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{ toJson .Values.monitoring.labels }}
spec:
  selector:
    matchLabels: { app: {{ .Release.Name }} }
  podMetricsEndpoints:
    - port: operator
      authorization:
        credentials: { name: {{ .Release.Name }}-monitor, key: token }
      {{- if .Values.https }}
      scheme: https
      tlsConfig:
        serverName: {{ .Release.Name }}
        ca:
          secret: { name: {{ .Release.Name }}-keys, key: http.pem }
      {{- end }}
      relabelings:
        # The alerts expect this job.
        - { targetLabel: job, replacement: synod }
        - { targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
{{- end }}
