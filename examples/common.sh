# Sourced by the examples. Starts a throwaway cluster in a temporary directory, and stops everything on exit.
set -euo pipefail

example=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
pids=()

# Stops the processes in reverse order, so that instances deregister while the cluster is still running.
finish() {
  for ((i = ${#pids[@]} - 1; i >= 0; i--)); do
    kill "${pids[i]}" 2> /dev/null || true
    wait "${pids[i]}" || true
  done
  rm -rf "$work"
}
trap finish EXIT
trap 'exit 0' INT TERM

# start NAME COMMAND...: runs the command in the background, with its output in NAME.log.
start() {
  "${@:2}" > "$1.log" 2>&1 &
  pids+=($!)
}

# wait_for COMMAND...: retries the command for up to a minute.
wait_for() {
  local deadline=$((SECONDS + 60))
  until "$@" > /dev/null 2>&1; do
    if ((SECONDS > deadline)); then
      tail -n 5 ./*.log >&2
      echo "timed out waiting for: $*" >&2
      exit 1
    fi
    sleep 0.2
  done
}

# Prefers the checkout's build to an installed version.
if [ -f "$example/../../dist/server/main.js" ]; then
  mkdir "$work/bin"
  for program in roster:server rosterctl:ctl; do
    printf '#!/usr/bin/env bash\nexec node %q "$@"\n' "$example/../../dist/${program#*:}/main.js" > "$work/bin/${program%:*}"
  done
  chmod +x "$work"/bin/*
  PATH=$work/bin:$PATH
fi
command -v roster > /dev/null || { echo 'roster not found: install it, or run npm ci in the checkout' >&2; exit 1; }

# An example must never write to a real cluster.
unset "${!ETCD_@}" "${!ETCDCTL_@}" "${!ROSTER_@}" "${!CONFD_@}"
export ETCDCTL_ENDPOINTS=http://127.0.0.1:${STORE_PORT:-12379}
if (: < "/dev/tcp/127.0.0.1/${STORE_PORT:-12379}") 2> /dev/null; then
  echo "$ETCDCTL_ENDPOINTS is in use: set STORE_PORT to a free port" >&2
  exit 1
fi

cd "$work"
start store roster serve --listen-client-urls "$ETCDCTL_ENDPOINTS" --advertise-client-urls "$ETCDCTL_ENDPOINTS" \
  --listen-peer-urls http://127.0.0.1:0
wait_for rosterctl endpoint health
