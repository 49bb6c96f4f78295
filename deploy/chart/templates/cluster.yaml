{{- /* The service account and RBAC rules come from the kustomize manifests, so the two cannot differ. */ -}}
{{- range $path, $_ := .Files.Glob "files/cluster/*.yaml" }}
{{- if not (has (base $path) (list "namespace.yaml" "service-account.yaml")) }}
{{ include "nodewright.manifest" (dict "root" $ "text" ($.Files.Get $path)) }}
{{- end }}
{{- end }}
