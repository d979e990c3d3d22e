# Builds an image from the npm tarball. From a checkout, run:
#   npm pack
#   docker build --file packaging/docker/Dockerfile --tag roster .
# BASE must include Node.js and npm.
ARG BASE=node:26-slim

FROM ${BASE} AS install
COPY rosterd-*.tgz /tmp/
RUN npm install --global --prefix /opt/roster --no-audit --no-fund --no-update-notifier /tmp/rosterd-*.tgz

FROM ${BASE}
COPY --from=install /opt/roster /opt/roster
RUN mkdir -m 700 /var/lib/roster && chown 10001:10001 /var/lib/roster
ENV PATH=/opt/roster/bin:$PATH \
    NODE_ENV=production \
    ETCD_DATA_DIR=/var/lib/roster \
    ETCD_INITIAL_AUTO_COMPACTION_RETENTION=24h \
    ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379 \
    ETCD_ADVERTISE_CLIENT_URLS=http://localhost:2379
USER 10001:10001
VOLUME /var/lib/roster
EXPOSE 2379 2380
# Roster runs as PID 1: it handles SIGTERM and reaps orphaned processes.
ENTRYPOINT ["roster"]
CMD ["serve"]
