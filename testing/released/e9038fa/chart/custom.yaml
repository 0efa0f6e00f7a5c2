---
# Source: gms/templates/seeds.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "voters"
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: "voters" }

---
# Source: gms/templates/secret.yaml
apiVersion: v1
kind: Secret
metadata:
  name: "voters"
  annotations:
    # Like the volumes, it outlasts `helm uninstall`, because the application's pods still use the key.
    helm.sh/resource-policy: keep
# A secret's type can't change. So Kubernetes refuses to put this key in another's place, and prints the type.
type: gms/set-existingSecret-to-keep-this-key-lXq7vsyp
data:
  key: Z21zLWtleS0xOnE1TzNZODI2TUk3ZjJnSDVnMjljY3FlQS9XSEp1Sm9jdUtVOFpxZFp1a0k9Cg==
  http-secret: cnI5cjJrNE1IUlhLdjV5NGdKZTl3ZkVKNExSbnJrbEg=

---
# Source: gms/templates/seeds.yaml
# The objects of deploy/kubernetes/gms.yaml, which gives the reason for each setting.
apiVersion: v1
kind: Service
metadata:
  name: "voters"
  labels: { app: "voters" }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: "voters" }
  ports:
    - { name: members-udp, port: 7790, protocol: UDP }
    - { name: members-tcp, port: 7790, protocol: TCP }
    - { name: http, port: 7780, protocol: TCP }
---
# Source: gms/templates/seeds.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "voters"
spec:
  serviceName: "voters"
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: "voters" }
  template:
    metadata:
      labels: {"app":"voters","team":"b"}
      annotations: {"team":"a"}
    spec:
      terminationGracePeriodSeconds: 30
      securityContext: {"runAsNonRoot":true,"runAsUser":1000,"seccompProfile":{"type":"RuntimeDefault"}}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          minDomains: 3
          labelSelector:
            matchLabels: { app: "voters" }
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: DoNotSchedule
          minDomains: 3
          labelSelector:
            matchLabels: { app: "voters" }
      affinity: {"nodeAffinity":{"requiredDuringSchedulingIgnoredDuringExecution":{"nodeSelectorTerms":[{"matchExpressions":[{"key":"spot","operator":"DoesNotExist"}]}]}},"podAntiAffinity":{"preferredDuringSchedulingIgnoredDuringExecution":[{"podAffinityTerm":{"labelSelector":{"matchLabels":{"app":"voters"}},"topologyKey":"topology.kubernetes.io/zone"},"weight":100}]}}
      imagePullSecrets: [{"name":"registry"}]
      nodeSelector: {"pool":"system"}
      priorityClassName: "high"
      tolerations: [{"key":"dedicated","operator":"Exists"}]
      containers:
        - name: gms
          image: "registry.example/gms:own"
          args: [run]
          env:
            - {"name":"GMS_NAME","valueFrom":{"fieldRef":{"fieldPath":"metadata.name"}}}
            - {"name":"GMS_JOIN","value":"voters-0.voters:7790,voters-1.voters:7790,voters-2.voters:7790"}
            - {"name":"GMS_SEAT","value":"$(GMS_NAME).voters:7790"}
            - {"name":"GMS_HTTP","value":"[::]:7780"}
            - {"name":"GMS_KEY","value":"/etc/gms/key"}
            - {"name":"GMS_HTTP_SECRET","value":"/etc/gms/http-secret"}
            - {"name":"GMS_STATE_DIR","value":"/var/lib/gms"}
            - {"name":"GMS_DURABLE_SCHEDULES","value":"true"}
            - {"name":"GMS_HISTORY_FILE","value":"/var/lib/gms/history"}
            - { name: "GMS_LOG_FORMAT", value: "json" }
          ports:
            - { name: members-udp, containerPort: 7790, protocol: UDP }
            - { name: members-tcp, containerPort: 7790, protocol: TCP }
            - { name: http, containerPort: 7780, protocol: TCP }
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            initialDelaySeconds: 5
            periodSeconds: 2
          securityContext: {"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},"readOnlyRootFilesystem":false}
          resources: {"limits":{"memory":"1Gi"},"requests":{"cpu":"100m","memory":"32Mi"}}
          volumeMounts:
            - { name: secrets, mountPath: /etc/gms, readOnly: true }
            - { name: state, mountPath: /var/lib/gms }
      volumes:
        - name: secrets
          secret: { secretName: "voters", defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata: { name: state }
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: "fast"
        resources:
          requests: { storage: 1Gi }
