# A small image that runs gms as an unprivileged user. Build it from the top of the repository:
#   docker build -t gms -f deploy/container/Dockerfile .
# The C library of BASE_IMAGE must be at least as new as that of BUILD_IMAGE. For --time-zone, it needs tzdata.
ARG BUILD_IMAGE=rust:1.100-slim-bookworm
ARG BASE_IMAGE=debian:bookworm-slim

FROM $BUILD_IMAGE AS build
COPY . /gms
RUN cd /gms && cargo build --release --locked -p gms-cli

FROM $BASE_IMAGE
# A new volume takes its owner from the folder that it covers.
RUN install -d -o 65532 -g 65532 /var/lib/gms /run/gms
COPY --from=build /gms/target/release/gms /usr/local/bin/gms
USER 65532:65532
EXPOSE 7790/udp 7790/tcp 7780/tcp
# Passes only while the member may act for the cluster. If a flag moves its HTTP port, set GMS_AT.
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s CMD ["gms", "wait", "--ready", "--timeout", "2s"]
ENTRYPOINT ["gms"]
CMD ["run"]
