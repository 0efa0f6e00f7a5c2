image: gms:0.1.8
# A secret with `key` and `http-secret`. If empty, the chart makes one. Set it with `helm template` or Argo CD,
# which can't read the cluster, and would make a new key each time.
existingSecret: ""
# How long the cluster's DNS caches names. A new seed is ready only after this time.
dnsCacheSeconds: 30
# Whether a seed may move to another seed's node. The loss of that node then stops all jobs.
shareNodes: false
# If empty, the volumes use the default storage class.
storageClass: ""
# Further settings, such as GMS_LOG_FORMAT: json.
env: {}
imagePullSecrets: []
nodeSelector: {}
tolerations: []
