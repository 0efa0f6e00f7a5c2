# Three members on one machine. One of them runs the job, and the others wait.
#   docker build -t gms -f deploy/container/Dockerfile .
#   docker compose -f deploy/container/compose.yaml up
x-member: &member
  image: ${GMS_IMAGE:-gms}
  command:
    - lead
    - job
    - --
    - sh
    - -c
    - while echo "$$(date -Ins) working with token $$GMS_TOKEN"; do sleep 1; done
  environment:
    GMS_JOIN: a,b,c
    GMS_KEY: /etc/gms/key
    GMS_STATE_DIR: /var/lib/gms
  depends_on:
    keygen: { condition: service_completed_successfully }
  restart: unless-stopped
  # The job has 10 s to stop, and then the member leaves.
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]

services:
  keygen:
    image: ${GMS_IMAGE:-gms}
    entrypoint: [sh, -c, test -e /var/lib/gms/key || gms keygen --out /var/lib/gms/key]
    network_mode: none
    healthcheck: { disable: true }
    volumes: ["key:/var/lib/gms"]
  a:
    <<: *member
    hostname: a
    volumes: ["key:/etc/gms:ro", "state-a:/var/lib/gms"]
  b:
    <<: *member
    hostname: b
    volumes: ["key:/etc/gms:ro", "state-b:/var/lib/gms"]
  c:
    <<: *member
    hostname: c
    volumes: ["key:/etc/gms:ro", "state-c:/var/lib/gms"]

volumes:
  key:
  state-a:
  state-b:
  state-c:
