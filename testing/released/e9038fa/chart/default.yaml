---
# Source: gms/templates/seeds.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "orders"
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: "orders" }

---
# Source: gms/templates/secret.yaml
apiVersion: v1
kind: Secret
metadata:
  name: "orders"
  annotations:
    # Like the volumes, it outlasts `helm uninstall`, because the application's pods still use the key.
    helm.sh/resource-policy: keep
data:
  key: Z21zLWtleS0xOmRUVkJ1ek5IU3Q0QjJyMGhkNXZNcTI5UFVEQ3REMUtmL293QVB0QmRxS1E9Cg==
  http-secret: WjFacFNYQUZCTWdBM1NFS0R5dkhOWnNaYlBza1dMYUY=

---
# Source: gms/templates/seeds.yaml
# The objects of deploy/kubernetes/gms.yaml, which gives the reason for each setting.
apiVersion: v1
kind: Service
metadata:
  name: "orders"
  labels: { app: "orders" }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: "orders" }
  ports:
    - { name: members-udp, port: 7790, protocol: UDP }
    - { name: members-tcp, port: 7790, protocol: TCP }
    - { name: http, port: 7780, protocol: TCP }
---
# Source: gms/templates/seeds.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "orders"
spec:
  serviceName: "orders"
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: "orders" }
  template:
    metadata:
      labels: {"app":"orders"}
    spec:
      terminationGracePeriodSeconds: 30
      securityContext: {"fsGroup":65532,"runAsNonRoot":true,"runAsUser":65532,"seccompProfile":{"type":"RuntimeDefault"}}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: { app: "orders" }
      affinity: {"podAntiAffinity":{"preferredDuringSchedulingIgnoredDuringExecution":[{"podAffinityTerm":{"labelSelector":{"matchLabels":{"app":"orders"}},"topologyKey":"topology.kubernetes.io/zone"},"weight":100}]}}
      containers:
        - name: gms
          image: "gms:0.2.0"
          args: [run]
          env:
            - {"name":"GMS_NAME","valueFrom":{"fieldRef":{"fieldPath":"metadata.name"}}}
            - {"name":"GMS_JOIN","value":"orders-0.orders:7790,orders-1.orders:7790,orders-2.orders:7790"}
            - {"name":"GMS_SEAT","value":"$(GMS_NAME).orders:7790"}
            - {"name":"GMS_HTTP","value":"[::]:7780"}
            - {"name":"GMS_KEY","value":"/etc/gms/key"}
            - {"name":"GMS_HTTP_SECRET","value":"/etc/gms/http-secret"}
            - {"name":"GMS_STATE_DIR","value":"/var/lib/gms"}
            - {"name":"GMS_DURABLE_SCHEDULES","value":"true"}
            - {"name":"GMS_HISTORY_FILE","value":"/var/lib/gms/history"}
          ports:
            - { name: members-udp, containerPort: 7790, protocol: UDP }
            - { name: members-tcp, containerPort: 7790, protocol: TCP }
            - { name: http, containerPort: 7780, protocol: TCP }
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            initialDelaySeconds: 30
            periodSeconds: 2
          securityContext: {"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},"readOnlyRootFilesystem":true}
          resources: {"requests":{"cpu":"50m","memory":"32Mi"}}
          volumeMounts:
            - { name: secrets, mountPath: /etc/gms, readOnly: true }
            - { name: state, mountPath: /var/lib/gms }
      volumes:
        - name: secrets
          secret: { secretName: "orders", defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata: { name: state }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 1Gi }
