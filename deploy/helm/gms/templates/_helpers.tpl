{{/* The name of all objects. A seed, NAME-0.NAME:7790, may have at most 96 bytes. */}}
{{- define "gms.fullname" }}
  {{- $name := .Values.fullnameOverride | default (list .Release.Name .Values.nameOverride | compact | join "-") }}
  {{- if gt (len $name) 44 }}
    {{- $name = printf "%s-%s" (trunc 35 $name) (sha256sum $name | trunc 8) }}
  {{- end }}
  {{- $name }}
{{- end }}

{{/* Not empty if each seed must wait for a node of its own. */}}
{{- define "gms.needsThreeNodes" }}
  {{- $wanted := .Values.minNodes | default "auto" | toString }}
  {{- $name := include "gms.fullname" . }}
  {{- if or .Values.shareNodes (eq $wanted "1") }}
  {{- else if eq $wanted "3" }}yes
  {{- else }}
    {{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
      {{- /* The rule stays while a node is missing. It starts once the pods obey it: volumes may tie them down. */}}
      {{- range .spec.template.spec.topologySpreadConstraints }}
        {{- if and .minDomains (eq .topologyKey "kubernetes.io/hostname") }}yes{{ end }}
      {{- end }}
      {{- $nodes := list }}
      {{- range until 3 }}
        {{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name .) }}
        {{- $nodes = append $nodes (dig "spec" "nodeName" "" $pod) }}
      {{- end }}
      {{- if eq (compact $nodes | uniq | len) 3 }}yes{{ end }}
    {{- else }}
      {{- include "gms: set minNodes=3 if you may not list nodes" . }}
    {{- end }}
  {{- end }}
{{- end }}

{{/* Empty if Helm sees only one or two nodes. A template can't catch a refusal, but the error shows this name. */}}
{{- define "gms: set minNodes=3 if you may not list nodes" }}
  {{- $count := 0 }}
  {{- range (lookup "v1" "Node" "" "").items }}
    {{- $labels := .metadata.labels }}
    {{- $fits := 1 }}
    {{- range $key, $value := $.Values.nodeSelector }}
      {{- if not (and (hasKey $labels $key) (eq (get $labels $key) $value)) }}{{ $fits = 0 }}{{ end }}
    {{- end }}
    {{- $count = add $count $fits }}
  {{- end }}
  {{- if not (eq $count 1 2) }}yes{{ end }}
{{- end }}

{{- define "gms.preferOtherZones" }}
podAntiAffinity:
  preferredDuringSchedulingIgnoredDuringExecution:
    - weight: 100
      podAffinityTerm:
        topologyKey: topology.kubernetes.io/zone
        labelSelector:
          matchLabels: { app: {{ include "gms.fullname" . | quote }} }
{{- end }}

{{/* `helm upgrade --reuse-values` ignores values.yaml, and the chart of 0.1.7 lacked these. */}}
{{- define "gms.fallbacks" }}
resources:
  requests: { cpu: 50m, memory: 32Mi }
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  fsGroup: 65532
  seccompProfile: { type: RuntimeDefault }
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}
