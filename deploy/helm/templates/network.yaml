{{- $name := .Release.Name }}
# Gives each pod a name. The others find it by this name when its address has changed.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
spec:
  clusterIP: None
  # Nodes must find each other before they can be ready.
  publishNotReadyAddresses: true
  selector: { app: {{ $name }} }
  ports:
    - { name: quic, port: 7400, protocol: UDP }
    # The gateway chooses the pod, so a service mesh must not route these requests again.
    - { name: app, port: 8000, appProtocol: tcp }
    - { name: operator, port: 8080, appProtocol: tcp }
{{- if .Values.networkPolicy }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-peers
spec:
  podSelector:
    matchLabels: { app: {{ $name }} }
  ingress:
    - from:
        - podSelector:
            matchLabels: { app: {{ $name }} }
    - from:
        - namespaceSelector:
            matchLabels: { kubernetes.io/metadata.name: {{ quote .Values.monitoring.namespace }} }
        - podSelector:
            matchLabels: { app: {{ $name }}-rollout }
      ports: [{ port: 8080 }]
{{- end }}
{{- range include "synod.services" . | fromJson }}
{{- if .expose }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .name }}
spec:
  selector: {{ toJson .labels }}
  ports:
    {{- if has "app" .expose }}
    - { name: app, port: 80, targetPort: 8000, appProtocol: tcp }
    {{- end }}
    {{- if has "operator" .expose }}
    - { name: {{ include "synod.scheme" $ }}, port: 8080, appProtocol: tcp }
    {{- end }}
{{- if $.Values.networkPolicy }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .name }}
spec:
  podSelector:
    matchLabels: {{ toJson .labels }}
  ingress:
    - ports:
        {{- range .expose }}
        - { port: {{ ternary 8000 8080 (eq . "app") }} }
        {{- end }}
{{- end }}
{{- end }}
{{- end }}
