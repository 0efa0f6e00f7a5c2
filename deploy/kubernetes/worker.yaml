# An ordinary Deployment whose program runs in one pod at a time. The pods are no members: they take the role from the
# seeds of gms.yaml, so you can scale and replace them freely. Use your own image, with this line in its Dockerfile:
#   COPY --from=gms /usr/local/bin/gms /usr/local/bin/gms
apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker
spec:
  replicas: 2
  selector:
    matchLabels: { app: worker }
  template:
    metadata:
      labels: { app: worker }
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      containers:
        # No readiness probe may ask for the role: a new pod gets it only after an old one has stopped.
        - name: worker
          image: gms:0.3.0
          command: [gms]
          args:
            - lead
            - worker
            # Name each seed and not the service, because a turn stays with the member that gave it.
            - --at=gms-0.gms:7780,gms-1.gms:7780,gms-2.gms:7780
            - --
            - sh
            - -c
            - while echo "`date -Ins` working with token $GMS_TOKEN"; do sleep 1; done
          env:
            - { name: GMS_HTTP_SECRET, value: /etc/gms/http-secret }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources:
            requests: { cpu: 50m, memory: 32Mi }
          volumeMounts:
            - { name: secrets, mountPath: /etc/gms, readOnly: true }
      volumes:
        - name: secrets
          secret:
            secretName: gms
            defaultMode: 0440
            # A client does not need the cluster key.
            items: [{ key: http-secret, path: http-secret }]
