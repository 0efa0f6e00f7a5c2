image: registry.example/gms:own
existingSecret: ""
protectKey: true
dnsCacheSeconds: 5
minNodes: 3
minZones: 3
shareNodes: false
useNameOverrides: true
nameOverride: gms
fullnameOverride: voters
storageClass: fast
env: { GMS_LOG_FORMAT: json }
resources: { requests: { cpu: 100m }, limits: { memory: 1Gi } }
podSecurityContext: { runAsUser: 1000, fsGroup: null }
securityContext: { readOnlyRootFilesystem: false }
podAnnotations: { team: a }
podLabels: { team: b }
priorityClassName: high
imagePullSecrets: [{ name: registry }]
nodeSelector: { pool: system }
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms: [{ matchExpressions: [{ key: spot, operator: DoesNotExist }] }]
tolerations: [{ key: dedicated, operator: Exists }]
