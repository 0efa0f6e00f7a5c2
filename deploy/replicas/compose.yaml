# One service that you can scale freely. One replica runs the job, and the others wait.
# docs/guide/replicas.md has the commands that make the key and start the cluster.
services:
  web:
    image: ${GMS_IMAGE:-gms}
    command:
      - lead
      - job
      - --
      - sh
      - -c
      - while echo "$$(date -Ins) working with token $$GMS_TOKEN"; do sleep 1; done
    environment:
      # Docker's DNS lists every running container of a service under its name.
      GMS_JOIN: any:web
      GMS_KEY: /run/gms/key
      GMS_STATE_DIR: /var/lib/gms
      # Docker sends SIGKILL 10 s after SIGTERM. For a slower job, also set stop_grace_period.
      GMS_STOP_TIMEOUT: 5s
    volumes:
      - key:/run/gms
      # Each replica gets its own volume, so a reboot needs no bootstrap. With a name, all would share one.
      - /var/lib/gms
    deploy: { replicas: 3 }
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]

volumes:
  key:
