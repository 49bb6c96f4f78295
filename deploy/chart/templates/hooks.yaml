{{- with .Values.hookEndpoints }}
{{- if $.Values.hookEndpointsFile }}{{ fail "hookEndpoints and hookEndpointsFile are both set; remove one of them" }}{{ end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: nodewright-operator-hook-endpoints
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "nodewright.selector" $ | nindent 4 }}
    {{- include "nodewright.labels" $ | nindent 4 }}
data:
  endpoints.yaml: {{ toYaml . | quote }}
{{- end }}
{{- $egress := .Values.networkPolicy.egress | default dict }}
{{- if and .Values.networkPolicy.enabled (or $egress.apiServer $egress.hookEndpoints) }}
{{- if not $egress.apiServer }}
{{- fail "networkPolicy.egress.hookEndpoints would cut the operator off from the API server; set networkPolicy.egress.apiServer too" }}
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: nodewright-operator-egress
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "nodewright.selector" . | nindent 4 }}
    {{- include "nodewright.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "nodewright.selector" . | nindent 6 }}
  policyTypes: [Egress]
  egress:
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
        - {port: 5353, protocol: UDP} # OpenShift
        - {port: 5353, protocol: TCP}
    {{- concat $egress.apiServer ($egress.hookEndpoints | default list) | toYaml | nindent 4 }}
{{- end }}
