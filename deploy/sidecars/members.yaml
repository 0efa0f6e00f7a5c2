# A Deployment whose pods know each other. Its cluster starts and heals by itself, and has no jobs or locks.
# It needs Kubernetes 1.29 or newer. See docs/guide/kubernetes.md.
apiVersion: v1
kind: Service
metadata:
  name: shop-members
spec:
  # The name resolves to the pods' own addresses. Give your application's traffic another Service.
  clusterIP: None
  # Members find each other even if the application is not ready.
  publishNotReadyAddresses: true
  selector: { app: shop }
  ports:
    - { name: members-udp, port: 7790, protocol: UDP }
    - { name: members-tcp, port: 7790, protocol: TCP }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  replicas: 3
  selector:
    matchLabels: { app: shop }
  template:
    metadata:
      labels: { app: shop }
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      # If a node takes half of the pods with it, the others keep their last list for a minute.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: shop }
      initContainers:
        - name: gms
          image: gms:0.3.0
          # A native sidecar starts before the application, and stops after it.
          restartPolicy: Always
          # A sidecar that exits or fails a probe makes its pod unready. So it has no probes, and a shell restarts it.
          command:
            - sh
            - -c
            - |
              trap 'kill $!; wait; exit 0' TERM
              while true; do gms run & wait; sleep 2 & wait; done
          env:
            - name: GMS_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: GMS_CLUSTER, value: shop }
            - { name: GMS_JOIN, value: "any:shop-members" }
            - { name: GMS_MEMBERS_ONLY, value: "true" }
            # The votes spread over the values of this tag, so they go to different nodes.
            - name: NODE
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - { name: GMS_TAG, value: "zone=$(NODE)" }
            - { name: GMS_KEY, value: /etc/gms/key }
            # This offers your application to followers. docs/guide/haproxy.md drains it before the pod stops.
            # - { name: GMS_SERVICE, value: 'web = { port = 8080, health_url = "/healthz" }' }
            # This replaces a liveness probe.
            - { name: GMS_HANG_TIMEOUT, value: 30s }
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources:
            requests: { cpu: 50m, memory: 32Mi }
          volumeMounts:
            - { name: gms-key, mountPath: /etc/gms, readOnly: true }
      containers:
        # Put your application here. It reaches its member at 127.0.0.1:7780.
        - name: app
          image: gms:0.3.0
          command: [sh, -c, "until gms wait --ready; do sleep 1; done; exec gms members --watch --json"]
          securityContext: *restricted
      volumes:
        - name: gms-key
          secret:
            secretName: shop-gms
            items: [{ key: key, path: key }]
            defaultMode: 0440
            # The application starts without it, and the member joins once it exists.
            optional: true
