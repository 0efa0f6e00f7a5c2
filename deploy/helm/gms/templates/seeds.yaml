# The objects of deploy/kubernetes/gms.yaml, which gives the reason for each setting.
{{- $name := include "gms.fullname" . }}
{{- $fallbacks := include "gms.fallbacks" . | fromYaml }}
{{- $replacedEnv := include "gms.replacedEnv" . }}
apiVersion: v1
kind: Service
metadata:
  name: "{{ $name }}"
  labels: { app: "{{ $name }}" }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: "{{ $name }}" }
  ports:
    - { name: members-udp, port: 7790, protocol: UDP }
    - { name: members-tcp, port: 7790, protocol: TCP }
    - { name: http, port: 7780, protocol: TCP }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "{{ $name }}"
  {{- with $replacedEnv }}
  annotations: { gms/replaced-env: {{ quote . }} }
  {{- end }}
spec:
  serviceName: "{{ $name }}"
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: "{{ $name }}" }
  template:
    metadata:
      labels: {{ merge (dict "app" $name) (.Values.podLabels | default dict) | include "gms.strings" }}
      {{- with .Values.podAnnotations }}
      annotations: {{ include "gms.strings" . }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: 30
      securityContext: {{ .Values.podSecurityContext | default $fallbacks.podSecurityContext | toJson }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: {{ ternary "ScheduleAnyway" "DoNotSchedule" .Values.shareNodes }}
          {{- if include "gms.needsThreeNodes" . }}
          minDomains: 3
          {{- end }}
          labelSelector:
            matchLabels: { app: "{{ $name }}" }
        {{- if eq (int .Values.minZones) 3 }}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: DoNotSchedule
          minDomains: 3
          labelSelector:
            matchLabels: { app: "{{ $name }}" }
        {{- end }}
      affinity: {{ mergeOverwrite (include "gms.preferOtherZones" . | fromYaml) (.Values.affinity | default dict) | toJson }}
      {{- range $field, $value := pick .Values "imagePullSecrets" "nodeSelector" "priorityClassName" "tolerations" }}
      {{- if $value }}
      {{ $field }}: {{ toJson $value }}
      {{- end }}
      {{- end }}
      containers:
        - name: gms
          image: {{ .Values.image | quote }}
          args: [run]
          env:
            {{- range include "gms.defaultEnv" . | fromYamlArray }}
            {{- if not (splitList "," $replacedEnv | has .name) }}
            - {{ toJson . }}
            {{- end }}
            {{- end }}
            {{- range $variable, $value := .Values.env }}
            - { name: {{ quote $variable }}, value: {{ include "gms.text" $value | quote }} }
            {{- end }}
          ports:
            - { name: members-udp, containerPort: 7790, protocol: UDP }
            - { name: members-tcp, containerPort: 7790, protocol: TCP }
            - { name: http, containerPort: 7780, protocol: TCP }
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            initialDelaySeconds: {{ .Values.dnsCacheSeconds }}
            periodSeconds: 2
          securityContext: {{ .Values.securityContext | default $fallbacks.securityContext | toJson }}
          resources: {{ .Values.resources | default $fallbacks.resources | toJson }}
          volumeMounts:
            - { name: secrets, mountPath: /etc/gms, readOnly: true }
            - { name: state, mountPath: /var/lib/gms }
      volumes:
        - name: secrets
          secret: { secretName: "{{ .Values.existingSecret | default $name | include "gms.text" }}", defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata: { name: state }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storageClass }}
        storageClassName: {{ include "gms.text" . | quote }}
        {{- end }}
        resources:
          requests: { storage: 1Gi }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "{{ $name }}"
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: "{{ $name }}" }
