{{/* The name of all objects. A seed, NAME-0.NAME:7790, may have at most 96 bytes. */}}
{{- define "gms.fullname" }}
  {{- $name := .Release.Name }}
  {{- if .Values.useNameOverrides }}
    {{- $name = .Values.fullnameOverride | default (list $name .Values.nameOverride | compact | join "-") }}
  {{- end }}
  {{- if gt (len $name) 44 }}
    {{- $name = printf "%s-%s" (trunc 35 $name) (sha256sum $name | trunc 8) }}
  {{- end }}
  {{- $name }}
{{- end }}

{{/* Not empty if each seed must wait for a node of its own. */}}
{{- define "gms.needsThreeNodes" }}
  {{- if and (eq (int .Values.minNodes) 3) (not .Values.shareNodes) }}yes{{ end }}
{{- end }}

{{/* Labels and annotations must be strings, but `--set` also makes numbers and booleans. */}}
{{- define "gms.strings" }}
  {{- $strings := dict }}
  {{- range $key, $value := . }}
    {{- $_ := set $strings $key (kindIs "string" $value | ternary $value (toJson $value)) }}
  {{- end }}
  {{- toJson $strings }}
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
