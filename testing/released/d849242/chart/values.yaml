image: registry.example/gms:own
existingSecret: own
dnsCacheSeconds: 5
shareNodes: true
storageClass: fast
env: { GMS_LOG_FORMAT: json }
imagePullSecrets: [{ name: registry }]
nodeSelector: { pool: system }
tolerations: [{ key: dedicated, operator: Exists }]
