# Builds an image from the standalone binary. From a checkout, run:
#   npm run package
#   docker build --file packaging/docker/executable.Dockerfile --tag roster release/linux-x64
# The image has no shell. If the renderer's check or reload commands need one, add `--target shell`.
# BASE must include a shell, glibc 2.34 or newer, and libatomic or apt-get.
ARG BASE=debian:13-slim

FROM ${BASE} AS shell
RUN ls /lib/*/libatomic.so.1 || { apt-get update && apt-get install --yes --no-install-recommends libatomic1; }
COPY roster /usr/bin/roster
RUN ln -s roster /usr/bin/rosterctl && mkdir -m 700 /var/lib/roster && chown 10001:10001 /var/lib/roster
ENV ETCD_DATA_DIR=/var/lib/roster \
    ETCD_INITIAL_AUTO_COMPACTION_RETENTION=24h \
    ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379 \
    ETCD_ADVERTISE_CLIENT_URLS=http://localhost:2379
USER 10001:10001
EXPOSE 2379 2380
# Roster runs as PID 1: it handles SIGTERM and reaps orphaned processes.
ENTRYPOINT ["roster"]
CMD ["serve"]

# Collect the binary and its shared libraries.
FROM shell AS files
USER 0:0
RUN mkdir -p /image/usr/bin /image/var/lib && cp -a /var/lib/roster /image/var/lib && \
    for file in /usr/bin/roster $(LD_TRACE_LOADED_OBJECTS=1 roster | grep -o '/[^ ]*'); do \
      mkdir -p "/image$(dirname "$file")" && cp -L "$file" "/image$file"; \
    done && ln -s roster /image/usr/bin/rosterctl
# Vulnerability scanners identify the libraries by these files.
RUN if command -v dpkg-query; then \
      mkdir -p /image/etc /image/var/lib/dpkg/status.d && cp -L /etc/os-release /etc/debian_version /image/etc && \
      for package in libc6 libstdc++6 libgcc-s1 libatomic1; do \
        dpkg-query --status $package > /image/var/lib/dpkg/status.d/$package || rm /image/var/lib/dpkg/status.d/$package; \
      done; \
    fi

FROM scratch
COPY --from=files /image /
ENV PATH=/usr/bin \
    ETCD_DATA_DIR=/var/lib/roster \
    ETCD_INITIAL_AUTO_COMPACTION_RETENTION=24h \
    ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379 \
    ETCD_ADVERTISE_CLIENT_URLS=http://localhost:2379
USER 10001:10001
VOLUME /var/lib/roster
EXPOSE 2379 2380
ENTRYPOINT ["roster"]
CMD ["serve"]
