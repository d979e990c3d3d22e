#!/usr/bin/env bash
# Two instances register themselves, and the renderer keeps nginx's upstream list current.
PATH=$PATH:/usr/sbin
command -v nginx > /dev/null || { echo 'nginx not found: install it first' >&2; exit 1; }
source "$(dirname "$0")/../common.sh"
export PROXY_PORT=${PROXY_PORT:-8080}

for name in web-1 web-2; do
  start $name roster registrator exec --name web --id $name --ip 127.0.0.1 --port 0 \
    -- node "$example/app.mjs" $name
done

# The renderer starts nginx once the file exists, and reloads it after each change.
start renderer roster confd --watch --node "$ETCDCTL_ENDPOINTS" --confdir "$example/confd" --state-dir state
# Retried, because --rendered fails at once until the renderer has started.
wait_for rosterctl service wait web --healthy 2 --rendered --timeout 10s

cat <<END

nginx is balancing between two instances. In another terminal, try:

  curl http://127.0.0.1:$PROXY_PORT/
  rosterctl --endpoints $ETCDCTL_ENDPOINTS service drain web web-1 --wait

The console is at $ETCDCTL_ENDPOINTS/. Press Ctrl-C to stop.
END
wait
