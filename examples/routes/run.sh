#!/usr/bin/env bash
# Two services declare their routes, and the proxy serves them without a template. PROXY is nginx, haproxy or caddy.
PATH=$PATH:/usr/sbin
proxy=${PROXY:-nginx}
command -v "$proxy" > /dev/null || { echo "$proxy not found: install it first" >&2; exit 1; }
source "$(dirname "$0")/../common.sh"
port=${PROXY_PORT:-8080}

# serve NAME ROUTE
serve() {
  start "$1" roster registrator exec --name "$1" --ip 127.0.0.1 --port 0 --route "$2" \
    -- node "$example/../nginx/app.mjs" "$1"
}
serve shop shop.localhost
serve api shop.localhost/api:strip

XDG_DATA_HOME=$work XDG_CONFIG_HOME=$work start renderer roster confd --proxy "$proxy" --state-dir state \
  --proxy-http-port "$port" --proxy-https-port $((port + 1)) --allow-loopback
are_active() { [ "$(rosterctl route list | grep -c 'active$')" = 2 ]; }
wait_for are_active
rosterctl route list

cat <<END

$proxy is serving these routes. In another terminal, try:

  curl http://shop.localhost:$port/
  curl http://shop.localhost:$port/api

The console is at $ETCDCTL_ENDPOINTS/. Press Ctrl-C to stop.
END
wait
