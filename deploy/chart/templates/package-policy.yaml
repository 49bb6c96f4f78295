{{- $settings := .Values.packagePolicy | default dict }}
{{- if $settings.enabled }}
{{- $settings = set (deepCopy $settings) "operator" (printf "system:serviceaccount:%s:nodewright-operator" .Release.Namespace) }}
{{- range $text := regexSplit "(?m)^---\\s*$" (.Files.Get "files/policy/package-policy.yaml") -1 }}
{{- $object := fromYaml $text }}
{{- $_ := set $object.metadata "labels" (include "nodewright.labels" $ | fromYaml) }}
{{- /* The JSON of a string, a boolean or a list of strings is also CEL. */}}
{{- range $variable := $object.spec.variables }}
{{- if hasKey $settings $variable.name }}{{ $_ := set $variable "expression" (index $settings $variable.name | toRawJson) }}{{ end }}
{{- end }}
{{- if $object.spec.validationActions }}{{ $_ := set $object.spec "validationActions" (list ($settings.action | default "Deny")) }}{{ end }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
