# A Deployment with jobs and locks. Its pods join the seeds of the Helm release `gms` without votes, so you can
# scale and replace them freely. It needs Kubernetes 1.29 or newer. See docs/guide/kubernetes.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: billing
spec:
  replicas: 3
  selector:
    matchLabels: { app: billing }
  template:
    metadata:
      labels: { app: billing }
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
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
            - { name: GMS_JOIN, value: "gms-0.gms:7790,gms-1.gms:7790,gms-2.gms:7790" }
            # A pod may get a seed's former address while DNS still leads there. It must not take that vote.
            - { name: GMS_VOTERS, value: "0" }
            - { name: GMS_KEY, value: /etc/gms/key }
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
          args:
            - lead
            - billing
            - --at=127.0.0.1:7780
            - --
            - sh
            - -c
            - while echo "`date -Ins` working with token $GMS_TOKEN"; do sleep 0.2; done
          securityContext: *restricted
      volumes:
        - name: gms-key
          secret:
            secretName: gms
            items: [{ key: key, path: key }]
            defaultMode: 0440
            # The application starts without it, and the member joins once it exists.
            optional: true
