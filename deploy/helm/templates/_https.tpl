{{/* The certificate of port 8080: own, shared or clearText. Each takes the chart's context. */}}

{{- define "synod.https" -}}
{{- $value := .Values.https -}}
{{- if kindIs "bool" $value -}}
  {{- /* With --reuse-values, the `false` of an earlier chart's defaults looks like the user's choice. */ -}}
  {{- if not $value }}{{ fail (include "synod.httpsAdvice" .) }}{{ end -}}
  shared
{{- else -}}
  {{- $value | default "own" -}}
{{- end -}}
{{- end }}

{{- define "synod.scheme" -}}
{{- eq (include "synod.https" .) "clearText" | ternary "http" "https" -}}
{{- end }}

{{- define "synod.httpsAdvice" -}}
https: state how port 8080 is protected. Set https=own for each node's certificate, https=shared for http.pem, or https=clearText to send tokens unprotected
{{- end }}

{{/* Refuses an upgrade without the value `https`, unless the voters have their own certificates already. */}}
{{- define "synod.checkHttps" -}}
{{- if and .Release.IsUpgrade (not .Values.https) -}}
  {{- $voters := lookup "apps/v1" "StatefulSet" .Release.Namespace (.Values.voters.service | default .Release.Name) -}}
  {{- $variables := dig "spec" "template" "spec" "containers" (list dict) $voters | first | dig "env" list -}}
  {{- if not (has (dict "name" "SYNOD_HTTP_CERTIFICATE" "value" "/etc/synod/own/tls.crt") $variables) -}}
    {{- fail (include "synod.httpsAdvice" .) -}}
  {{- end -}}
{{- end -}}
{{- end }}
