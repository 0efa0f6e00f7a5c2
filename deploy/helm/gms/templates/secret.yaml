{{- /* A new key would shut out the running pods. With protectKey, no upgrade, rollback or second rendering brings one. */}}
{{- if not .Values.existingSecret }}
{{- $name := include "gms.fullname" . }}
{{- $secret := lookup "v1" "Secret" .Release.Namespace $name }}
{{- if .Values.protectKey }}
{{- range lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "template" "spec" "volumes" list }}
  {{- if ne .name "secrets" }}
  {{- else if ne .secret.secretName $name }}
    {{- fail (printf "the seeds use the secret %s: set existingSecret=%[1]s to keep their key" .secret.secretName) }}
  {{- else if not $secret }}
    {{- fail (printf "the seeds' secret %s is gone: make it again from the files in a seed's /etc/gms" $name) }}
  {{- end }}
{{- end }}
{{- end }}
{{- if and $secret (not (and (dig "data" "key" "" $secret) (dig "data" "http-secret" "" $secret))) }}
  {{- fail (printf "the secret %s lacks key or http-secret: add them, or set existingSecret" $name) }}
{{- end }}

{{- /* A secret made without protectKey is part of the release. If it left, Helm 3 could not roll back. */}}
{{- $isInRelease := eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $secret) .Release.Name }}
{{- if or $isInRelease (not $secret) }}
apiVersion: v1
kind: Secret
metadata:
  name: "{{ $name }}"
  annotations:
    # Like the volumes, it outlasts `helm uninstall`, because the application's pods still use the key.
    helm.sh/resource-policy: keep
{{- if $secret }}
data: {{ toJson $secret.data }}
{{- else }}
{{- if .Values.protectKey }}
{{- /* Even an empty list is true. Only a rendering without a cluster gets none. */}}
{{- if lookup "v1" "Secret" .Release.Namespace "" }}
    # A rollback leaves a hook's object alone, so it can't bring back a retired key.
    helm.sh/hook: pre-install,pre-upgrade
{{- else }}
# A secret's type can't change. So Kubernetes refuses to put this key in another's place, and prints the type.
type: gms/set-existingSecret-to-keep-this-key-{{ randAlphaNum 8 }}
{{- end }}
{{- end }}
data:
  key: {{ printf "gms-key-1:%s\n" (randBytes 32) | b64enc }}
  http-secret: {{ randAlphaNum 32 | b64enc }}
{{- end }}
{{- end }}
{{- end }}
