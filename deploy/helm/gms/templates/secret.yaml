{{- if not .Values.existingSecret }}
apiVersion: v1
kind: Secret
metadata:
  name: "{{ .Release.Name }}"
  annotations:
    # Like the volumes, it outlasts `helm uninstall`, because the application's pods still use the key.
    helm.sh/resource-policy: keep
{{- with lookup "v1" "Secret" .Release.Namespace .Release.Name }}
data: {{ toJson .data }}
{{- else }}
data:
  key: {{ printf "gms-key-1:%s\n" (randBytes 32) | b64enc }}
  http-secret: {{ randAlphaNum 32 | b64enc }}
{{- end }}
{{- end }}
