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

{{/* Numbers in a values file are floats, which Go would print as 1e+06. */}}
{{- define "gms.text" }}
  {{- if kindIs "float64" . }}{{ toJson . }}{{ else if not (kindIs "invalid" .) }}{{ . }}{{ end }}
{{- end }}

{{/* The last two are the program's defaults. But `helm upgrade --reuse-values` keeps the image, and those before 0.2.0 need them. */}}
{{- define "gms.defaultEnv" }}
{{- $name := include "gms.fullname" . }}
- name: GMS_NAME
  valueFrom: { fieldRef: { fieldPath: metadata.name } }
- { name: GMS_JOIN, value: "{{ $name }}-0.{{ $name }}:7790,{{ $name }}-1.{{ $name }}:7790,{{ $name }}-2.{{ $name }}:7790" }
- { name: GMS_SEAT, value: "$(GMS_NAME).{{ $name }}:7790" }
- { name: GMS_HTTP, value: "[::]:7780" }
- { name: GMS_KEY, value: /etc/gms/key }
- { name: GMS_HTTP_SECRET, value: /etc/gms/http-secret }
- { name: GMS_STATE_DIR, value: /var/lib/gms }
- { name: GMS_DURABLE_SCHEDULES, value: "true" }
- { name: GMS_HISTORY_FILE, value: /var/lib/gms/history }
{{- end }}

{{/* The names of the defaults that `env` replaces, with commas. Server-side apply refuses a duplicate name. */}}
{{- define "gms.replacedEnv" }}
  {{- $own := .Values.env | default dict }}
  {{- $replaced := list }}
  {{- range $default := include "gms.defaultEnv" . | fromYamlArray }}
    {{- /* A value may build on a default, as GMS_SEAT does on GMS_NAME. */}}
    {{- $isUsed := or (eq .name "GMS_NAME") (toJson $own | contains (printf "$(%s)" .name)) }}
    {{- if and (hasKey $own .name) (not $isUsed) }}
      {{- /* A StatefulSet first installed by 0.1.8 or earlier may hold both the default and its override. */}}
      {{- /* They outlive every upgrade, because a patch that drops one of the two deletes both. */}}
      {{- $live := lookup "apps/v1" "StatefulSet" $.Release.Namespace (include "gms.fullname" $) }}
      {{- $found := list }}
      {{- range dig "spec" "template" "spec" "containers" list $live }}
        {{- range .env }}
          {{- if eq .name $default.name }}{{ $found = append $found .value }}{{ end }}
        {{- end }}
      {{- end }}
      {{- $wasReplaced := dig "metadata" "annotations" "gms/replaced-env" "" $live | splitList "," | has .name }}
      {{- if or $wasReplaced (not $found) (deepEqual $found (list .value)) }}
        {{- $replaced = append $replaced .name }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- join "," $replaced }}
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

{{/* `helm upgrade --reuse-values` ignores values.yaml, and values stored by the chart of 0.1.7 lack these. */}}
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
