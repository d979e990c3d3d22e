# Runs a three-member cluster, an agent, and a renderer on one host.
# Build the `roster` image first; see the Dockerfile for instructions.
name: roster

x-container: &container
  image: ${ROSTER_IMAGE:-roster}
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-member: &member
  <<: *container
  stop_grace_period: 30s
  healthcheck:
    test: [CMD, rosterctl, endpoint, health]
    interval: 10s
    start_period: 30s

x-cluster: &cluster
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_INITIAL_CLUSTER: a=http://a:2380,b=http://b:2380,c=http://c:2380
  ETCD_INITIAL_CLUSTER_TOKEN: roster-compose
  ETCD_AUTO_COMPACTION_RETENTION: 24h

x-store: &store a:2379,b:2379,c:2379

services:
  a:
    <<: *member
    command: [serve, --name=a, --initial-advertise-peer-urls=http://a:2380, --advertise-client-urls=http://a:2379]
    environment: *cluster
    ports: ["127.0.0.1:2379:2379"]
    volumes: [data-a:/var/lib/roster]
  b:
    <<: *member
    command: [serve, --name=b, --initial-advertise-peer-urls=http://b:2380, --advertise-client-urls=http://b:2379]
    environment: *cluster
    volumes: [data-b:/var/lib/roster]
  c:
    <<: *member
    command: [serve, --name=c, --initial-advertise-peer-urls=http://c:2380, --advertise-client-urls=http://c:2379]
    environment: *cluster
    volumes: [data-c:/var/lib/roster]

  # Registers containers that set SERVICE_NAME, using their addresses on the `roster_default` network.
  registrator:
    <<: *container
    command: [registrator, --hostname=compose, --address=network:roster_default, --explicit]
    environment:
      ETCDCTL_ENDPOINTS: *store
    # The Docker socket is owned by root. Access to it is equivalent to root access on the host.
    user: "0:0"
    volumes: ["/var/run/docker.sock:/var/run/docker.sock"]

  # Renders confd/templates to the `rendered` volume, which you can mount in your load balancer.
  renderer:
    <<: *container
    command: [confd, --watch]
    environment:
      CONFD_NODE: *store
      CONFD_STATE_DIR: /var/lib/roster/.state
    volumes:
      - ./confd:/etc/confd:ro
      - rendered:/var/lib/roster

volumes:
  data-a:
  data-b:
  data-c:
  rendered:
