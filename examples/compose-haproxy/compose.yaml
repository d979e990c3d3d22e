# The agent registers labeled containers, and the renderer adds them to HAProxy without a reload.
name: roster-example

services:
  store:
    image: roster
    command: [serve, --advertise-client-urls=http://store:2379]

  # Access to the Docker socket is equivalent to root access on the host.
  agent:
    image: roster
    command:
      [registrator, --endpoints=store:2379, --hostname=compose, --explicit, "--address=network:roster-example_default"]
    user: "0:0"
    volumes: ["${DOCKER_SOCKET:-/var/run/docker.sock}:/var/run/docker.sock"]

  # Uses the Docker socket to signal HAProxy when a change needs a reload.
  renderer:
    image: roster
    command: [confd, --watch, --node=store:2379, --state-dir=/var/lib/roster]
    user: "0:0"
    volumes:
      - ./confd:/etc/confd:ro
      - haproxy:/run/haproxy
      - ${DOCKER_SOCKET:-/var/run/docker.sock}:/var/run/docker.sock

  haproxy:
    image: haproxy:3.2
    container_name: roster-example-haproxy
    command:
      - sh
      - -c
      - until [ -f /run/haproxy/haproxy.cfg ]; do sleep 1; done; exec haproxy -W -db -f /run/haproxy/haproxy.cfg
    user: "0:0"
    ports: ["127.0.0.1:${PROXY_PORT:-8080}:80"]
    volumes: [haproxy:/run/haproxy]

  # Each instance responds with its hostname.
  web:
    image: busybox:1.37
    command: [sh, -c, "hostname > /tmp/index.html && exec httpd -f -h /tmp"]
    stop_signal: SIGKILL
    expose: [80]
    labels:
      SERVICE_NAME: web
      SERVICE_CHECK_HTTP: /
      SERVICE_CHECK_INTERVAL: 1s
    deploy: { replicas: 2 }

volumes:
  haproxy:
