{{- $name := .Release.Name }}
{{- $job := printf "%s-rollout" $name }}
{{- $hosts := list }}{{ $others := list }}{{ $outage := list }}{{ $rolling := list }}
{{- range include "synod.services" . | fromJson }}
  {{- if .founders }}{{ $hosts = append $hosts .name }}{{ else }}{{ $others = append $others .name }}{{ end }}
  {{- if or .acceptOutage (has (int .poolFounders) (list 1 2)) (and .votes (lt (int $.Values.voters.count) 3)) }}
    {{- $outage = append $outage .name }}
  {{- end }}
  {{- if lookup "apps/v1" "StatefulSet" $.Release.Namespace .name | dig "spec" "updateStrategy" "type" "" | eq "RollingUpdate" }}
    {{- $rolling = append $rolling .name }}
  {{- end }}
{{- end }}
{{- include "synod.account" (dict "name" $job) }}
rules:
  - { apiGroups: [apps], resources: [statefulsets], verbs: [list] }
  - { apiGroups: [""], resources: [pods], verbs: [list, delete] }
  - { apiGroups: [""], resources: [pods/eviction], verbs: [create] }
---
{{- if .Values.restore.from }}
{{- $refusal := list "sh" "-c" "echo 'This revision is a restore, and would stop all nodes. Roll back to a later one.'; exit 1" }}
{{ include "synod.hook" (dict "root" $ "name" (printf "%s-no-rollback" $name) "account" $job "retries" 0 "command" $refusal "annotations" (dict "helm.sh/hook" "pre-rollback")) }}
{{- else }}
{{- /* Argo CD would take PostSync, which waits for the unready pods that the job has to replace. */}}
{{- $hook := dict "helm.sh/hook" "post-upgrade,post-rollback" "argocd.argoproj.io/hook" "Sync" }}
{{ include "synod.hook" (dict "root" $ "name" $job "account" $job "retries" 10 "command" (list "sh" "/etc/synod/config/rollout.sh") "annotations" $hook) }}
          env:
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: RELEASE, value: {{ quote $name }} }
            - { name: SERVICES, value: {{ concat $hosts $others | join " " | quote }} }
            - { name: ACCEPT_OUTAGE, value: {{ join " " $outage | quote }} }
            - { name: DOMAIN, value: "{{ $name }}-peers.$(POD_NAMESPACE).svc.{{ .Values.clusterDomain }}" }
            - { name: TOKEN, valueFrom: { secretKeyRef: { name: {{ $name }}-monitor, key: token } } }
            - { name: SCHEME, value: {{ ternary "https" "http" .Values.https }} }
            {{- if .Values.https }}
            - { name: CURL_CA_BUNDLE, value: /etc/synod/keys/http.pem }
            {{- end }}
          volumeMounts:
            - { name: config, mountPath: /etc/synod/config }
            - { name: keys, mountPath: /etc/synod/keys }
      volumes:
        - name: config
          configMap: { name: {{ $name }}-config, items: [{ key: rollout.sh, path: rollout.sh }] }
        - name: keys
          secret: { secretName: {{ $name }}-keys, optional: true, items: [{ key: http.pem, path: http.pem }] }
{{- end }}
{{- if $rolling }}
{{- /* Server-side apply cannot remove the default `rollingUpdate` of an earlier chart, which is invalid beside OnDelete.
The patch also makes kubectl an owner of the strategy, so that it outlasts a roll-back to that chart. */}}
{{- $job = printf "%s-on-delete" $name }}
{{- $hook := dict "helm.sh/hook" "pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $patch := list "kubectl" "patch" "-p" `{"spec":{"updateStrategy":{"type":"OnDelete","rollingUpdate":null}}}` "statefulsets" }}
---
{{ include "synod.account" (dict "name" $job "annotations" $hook) }}
rules: [{ apiGroups: [apps], resources: [statefulsets], resourceNames: {{ toJson $rolling }}, verbs: [get, patch] }]
---
{{ include "synod.hook" (dict "root" $ "name" $job "account" $job "retries" 3 "command" (concat $patch $rolling) "annotations" (merge (dict "helm.sh/hook-weight" "1") $hook)) }}
{{- end }}
