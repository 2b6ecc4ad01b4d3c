{{- $name := .Release.Name }}
{{- $job := printf "%s-rollout" $name }}
{{- $hosts := list }}{{ $others := list }}{{ $outage := list }}
{{- range include "synod.services" . | fromJson }}
  {{- if .founders }}{{ $hosts = append $hosts .name }}{{ else }}{{ $others = append $others .name }}{{ end }}
  {{- if or .acceptOutage (has (int .poolFounders) (list 1 2)) (and .votes (lt (int $.Values.voters.count) 3)) }}
    {{- $outage = append $outage .name }}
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
            - { name: CLUSTER, value: {{ .Values.cluster | default $name | quote }} }
            - { name: AUTHORITY, value: {{ include "synod.authority" . }} }
            - { name: SHARED_CERTIFICATE, value: /etc/synod/keys/http.pem }
            {{- if not .Values.https }}
            - { name: HTTPS_ADVICE, value: {{ include "synod.httpsAdvice" . | quote }} }
            {{- end }}
          volumeMounts:
            - { name: config, mountPath: /etc/synod/config }
            - { name: keys, mountPath: /etc/synod/keys }
            {{- if .Values.certManager.issuer }}
            - { name: own, mountPath: /etc/synod/own, readOnly: true }
            {{- end }}
      volumes:
        - name: config
          configMap: { name: {{ $name }}-config, items: [{ key: rollout.sh, path: rollout.sh }] }
        - name: keys
          secret: { secretName: {{ $name }}-keys, optional: true, items: [{ key: ca.pem, path: ca.pem }, { key: http.pem, path: http.pem }] }
        {{- if .Values.certManager.issuer }}
        # The job needs only ca.crt, so its certificate names no member.
        - name: own
          csi:
            driver: csi.cert-manager.io
            readOnly: true
            volumeAttributes:
              csi.cert-manager.io/issuer-name: {{ quote .Values.certManager.issuer }}
              csi.cert-manager.io/issuer-kind: {{ quote .Values.certManager.kind }}
              csi.cert-manager.io/issuer-group: {{ quote .Values.certManager.group }}
              csi.cert-manager.io/dns-names: {{ $job }}.invalid
              csi.cert-manager.io/common-name: {{ $job }}.invalid
              csi.cert-manager.io/key-usages: digital signature,client auth
              csi.cert-manager.io/fs-group: "7400"
        {{- end }}
{{- end }}
