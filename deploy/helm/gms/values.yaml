image: gms:0.3.0
# A secret with `key` and `http-secret`. If empty, the chart makes one. Set it with `helm template` or Argo CD:
# they draw a new key each time.
existingSecret: ""
# Whether to keep upgrades, rollbacks and second renderings from changing the key that the chart makes.
# Set it at the first install. It needs Helm's hooks, and full rights to the namespace's secrets.
protectKey: false
# How long the cluster's DNS caches names. A new seed is ready only after this time.
dnsCacheSeconds: 30

# With 3, a seed waits for a node of its own, even while a node is being replaced. With 1, seeds share nodes
# whenever there are fewer than three. Set 3 in production.
minNodes: 1
# With 3, a seed waits for a zone of its own. With 1, it only prefers one.
minZones: 1
# Whether a seed may always move to another seed's node. The loss of that node then stops all jobs.
shareNodes: false

# The objects have the release's name. With useNameOverrides, it is RELEASE-nameOverride, or fullnameOverride.
# Don't change these after the install: a new name is a new cluster, with empty volumes.
useNameOverrides: false
nameOverride: ""
fullnameOverride: ""
# If empty, the volumes use the default storage class.
storageClass: ""
# Further settings, such as GMS_LOG_FORMAT: json. They win over the chart's own.
env: {}

# Add limits if a quota demands them. A throttled seed delays the leases of all jobs.
resources:
  requests: { cpu: 50m, memory: 32Mi }
# Set the two ids to null where the platform assigns them.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  fsGroup: 65532
  seccompProfile: { type: RuntimeDefault }
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
podAnnotations: {}
podLabels: {}
priorityClassName: ""
imagePullSecrets: []
nodeSelector: {}
affinity: {}
tolerations: []
