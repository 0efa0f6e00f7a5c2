# A Deployment whose pods choose their own voters. One pod runs the job, and the others wait.
# It needs Kubernetes 1.27 or newer.
# docs/guide/kubernetes.md has the commands that make the secret and start the cluster.
apiVersion: v1
kind: Service
metadata:
  name: web-members
  labels: { app: web }
spec:
  # The name resolves to the pods' own addresses. Give your application's traffic another Service.
  clusterIP: None
  # No pod is ready before the bootstrap. This also lists terminating pods, which may still vote.
  publishNotReadyAddresses: true
  selector: { app: web }
  ports:
    - { name: members-udp, port: 7790, protocol: UDP }
    - { name: members-tcp, port: 7790, protocol: TCP }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  replicas: 3
  # Each new pod joins before an old one stops, so every vote has a successor. Recreate would end the cluster.
  strategy:
    type: RollingUpdate
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels: { app: web }
  template:
    metadata:
      labels: { app: web }
    spec:
      # After preStop, the job has 10 s to stop, and the handover 8 s. A proxy sidecar must keep running meanwhile.
      terminationGracePeriodSeconds: 45
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      # Two voters on one node would be lost together. With a node for each pod, write DoNotSchedule
      # and `minDomains: 3`.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: web }
          # Old pods don't count, or an update could leave the new ones on one node.
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: web
          image: gms:0.3.0
          args:
            - lead
            - job
            - --
            - sh
            - -c
            - while echo "`date -Ins` working with token $GMS_TOKEN"; do sleep 1; done
          env:
            - name: GMS_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: GMS_JOIN, value: "any:web-members" }
            # The votes spread over the values of this tag, so they go to different nodes.
            - name: NODE
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - { name: GMS_TAG, value: "zone=$(NODE)" }
            # This serves IPv4 and IPv6.
            - { name: GMS_HTTP, value: "[::]:7780" }
            - { name: GMS_KEY, value: /etc/gms/key }
            - { name: GMS_HTTP_SECRET, value: /etc/gms/http-secret }
            - { name: GMS_STATE_DIR, value: /var/lib/gms }
          ports:
            - { name: members-udp, containerPort: 7790, protocol: UDP }
            - { name: members-tcp, containerPort: 7790, protocol: TCP }
            - { name: http, containerPort: 7780, protocol: TCP }
          # If all pods are deleted at once, their successors need this time to join and take the votes.
          lifecycle:
            preStop:
              exec: { command: [sleep, "15"] }
          # This passes without a cluster, so a pod can wait for the bootstrap.
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            # Updates and evictions wait for the new pod, but not for the old one's handover.
            initialDelaySeconds: 10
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
          secret: { secretName: web, defaultMode: 0440 }
        # This outlives a container, so voters that crash together return with their votes.
        # Because of it, `kubectl drain` needs --delete-emptydir-data.
        - name: state
          emptyDir: {}
---
# Drains of nodes take one pod at a time. Without a majority no pod is ready, and drains wait. Don't
# set unhealthyPodEvictionPolicy to AlwaysAllow: it would delete the votes that the cluster waits for.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: web
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: web }
