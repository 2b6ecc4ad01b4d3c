{{/* The settings of each StatefulSet, by its name, as JSON. It checks what values.schema.json cannot. */}}
{{- define "synod.services" -}}
{{- $all := dict -}}
{{- $voters := .Values.voters.service | default .Release.Name -}}
{{- range $name, $own := .Values.services | default (dict .Release.Name dict) -}}
  {{- $it := mergeOverwrite (deepCopy $.Values.node) ($own | default dict) -}}
  {{- $_ := required (printf "%s: set node.image" $name) $it.image -}}
  {{- $founders := max $it.poolFounders (ternary $.Values.voters.count 0 (eq $name $voters)) -}}
  {{- if lt (int $it.replicas) (int $founders) -}}
    {{- fail (printf "%s: %v replicas are fewer than its %d founders (voters.count or poolFounders)" $name $it.replicas $founders) -}}
  {{- end -}}
  {{- $labels := dict "app" $.Release.Name -}}
  {{- if $.Values.services }}{{ $_ := set $labels "service" $name }}{{ end -}}
  {{- $_ := set $all $name (merge $it (dict "name" $name "labels" $labels "founders" $founders "votes" (eq $name $voters))) -}}
{{- end -}}
{{- if or (not (hasKey $all $voters)) (lt (int .Values.voters.count) 1) -}}
  {{- fail (printf "voters: needs a count above 0, and one of these as its service: %s" (keys $all | sortAlpha | join ", ")) -}}
{{- end -}}
{{- if and .Release.IsInstall (eq (int .Values.voters.count) 2) -}}
  {{- fail "voters.count: two voters lose their majority when either stops. Take 3, or 1 for a trial" -}}
{{- end -}}
{{- toJson $all -}}
{{- end }}

{{/* The names of the first pods of a service, as a list in TOML. Takes the service, their number and a suffix. */}}
{{- define "synod.pods" -}}
{{- $names := list -}}
{{- range until (int (index . 1)) }}{{ $names = append $names (printf "%s-%d%s" (first $) . (last $)) }}{{ end -}}
{{- toJson $names | squote -}}
{{- end }}
