# Three seeds with stable names. Create the cluster key and the password of the HTTP interface first:
#   gms keygen --out key && (umask 077; openssl rand -hex 16 > http-secret)
#   kubectl create secret generic gms --from-file=key --from-file=http-secret
#   kubectl apply -f gms.yaml
#
# Never force-delete a pod on a node that can't be reached (`kubectl delete pod --force`): its process may still run
# there, and a second one would start under the same name. Shut the node down first.
apiVersion: v1
kind: Service
metadata:
  name: gms
  labels: { app: gms }
spec:
  clusterIP: None
  # Seeds find each other before any of them is ready. Without this, the first start would wait for itself.
  publishNotReadyAddresses: true
  selector: { app: gms }
  ports:
    - { name: members-udp, port: 7790, protocol: UDP }
    - { name: members-tcp, port: 7790, protocol: TCP }
    - { name: http, port: 7780, protocol: TCP }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: gms
spec:
  serviceName: gms
  # Further pods are members without a vote. docs/guide/kubernetes.md says how to make them seeds.
  replicas: 3
  # One after the other, the first pod would never become ready: it needs a majority of the seeds.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: gms }
  template:
    metadata:
      labels: { app: gms }
    spec:
      # At SIGTERM, the member gives its clients 15 s, and then leaves.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      # Two seeds on one node would be lost together. With three nodes or more, write DoNotSchedule. Also add
      # `minDomains: 3`, or a seed moves to another's node while its own is being replaced.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: gms }
      # A second constraint for zones would switch off the first on nodes that have no zone.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: { app: gms }
      containers:
        - name: gms
          image: gms:0.3.0
          args: [run]
          env:
            - name: GMS_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: GMS_JOIN, value: "gms-0.gms:7790,gms-1.gms:7790,gms-2.gms:7790" }
            # Without this, a new pod is ready but has no vote until DNS follows, and an update loses the majority.
            - { name: GMS_SEAT, value: "$(GMS_NAME).gms:7790" }
            # This serves IPv4 and IPv6.
            - { name: GMS_HTTP, value: "[::]:7780" }
            - { name: GMS_KEY, value: /etc/gms/key }
            - { name: GMS_HTTP_SECRET, value: /etc/gms/http-secret }
            # With these, schedules, tokens and history outlast a restart of all pods.
            - { name: GMS_STATE_DIR, value: /var/lib/gms }
            - { name: GMS_DURABLE_SCHEDULES, value: "true" }
            - { name: GMS_HISTORY_FILE, value: /var/lib/gms/history }
          ports:
            - { name: members-udp, containerPort: 7790, protocol: UDP }
            - { name: members-tcp, containerPort: 7790, protocol: TCP }
            - { name: http, containerPort: 7780, protocol: TCP }
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            # Clients find the seeds by name, so DNS caches must learn of one new pod before the next is replaced.
            # minReadySeconds would not do: evictions ignore it, and so does Kubernetes 1.33 with parallel pods.
            initialDelaySeconds: 30
            periodSeconds: 2
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources:
            requests: { cpu: 50m, memory: 32Mi }
          volumeMounts:
            - { name: secrets, mountPath: /etc/gms, readOnly: true }
            - { name: state, mountPath: /var/lib/gms }
      volumes:
        - name: secrets
          secret: { secretName: gms, defaultMode: 0440 }
  # The pods stay pending in a cluster without a default storage class: name one with storageClassName.
  volumeClaimTemplates:
    - metadata: { name: state }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 1Gi }
---
# Drains and upgrades of nodes take one seed at a time, so that a majority remains.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: gms
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: gms }
