#!/usr/bin/env bash
# Replaces the containers of one Compose service on this host without failing a request.
# Run it in the project directory, or set COMPOSE_FILE. Requires jq.
#   TIMEOUT      how long the new containers may take to become healthy (default: 2m)
#   REPLICAS     how many containers to start (default: the number in the Compose file)
#   DROP_ROUTES  set it to 1 if the new containers are meant to lack a route of the old ones
set -euf -o pipefail

service=${1:?usage: deploy.sh COMPOSE_SERVICE [ROSTER_SERVICE]}
chosen=${2:-}
name=${chosen:-$service}

list_containers() { docker compose ps --quiet "$@" "$service" | sort; }
list_new() { list_containers --all | comm -13 <(echo "$existing") -; }

# Containers are matched by ID, because Compose uses the same names on every host.
list_instances() {
  rosterctl service get "$name" -w json |
    jq -r --arg ids "$1" '.instances[] | select(.container // "none" | inside($ids)) | .id'
}

# Looks up the name under which the containers are registered, unless the user has given it. Fails if there is none.
find_name() {
  [[ -z $chosen ]] || return 0
  chosen=$(rosterctl get --prefix /catalog/ --print-value-only 2>/dev/null | jq -rRn --arg ids "$1" \
    '[inputs | fromjson? | objects | select(.container // "none" | inside($ids))] | max_by(.routes != null).name // empty') || true
  [[ -n $chosen ]] && name=$chosen
}

list_broken_routes() {
  rosterctl route list "$name" -w json | jq -r '.[] | .route as $route | .outcomes[] |
    select(.state | IN("invalid", "rejected", "partial", "limit", "refused", "unsupported")) |
    "\($route): \(.reasons[])"' | sort -u
}

# Resumes before it removes, so that the next run can still find a drain that an interruption leaves behind.
remove() {
  local containers=$1 drained=$2
  docker stop $containers >/dev/null
  [[ -z $drained ]] || rosterctl service resume "$name" $drained
  docker rm $containers >/dev/null
}

roll_back() {
  echo "Deploy failed; rolling back." >&2
  new=$(list_new)
  [[ -n $new ]] || return 0
  # Some of them may already receive requests.
  instances=$(list_instances "$new") || true
  # After a first deploy, there is nothing else to serve. Otherwise, they stay if the old containers no longer do.
  force=$([[ -n $old ]] || echo --force)
  if [[ -n $instances ]] && ! output=$(rosterctl service drain "$name" $instances --wait $force -m "failed deploy" 2>&1); then
    echo "$output" >&2
    [[ $output != *"no serving instance left"* ]] || { echo "Kept the new containers, because no others are serving." >&2; return 0; }
  fi
  # Removes them even if the cluster is unreachable.
  remove "$new" "$instances" || true
}

replicas=${REPLICAS:-$(docker compose config --format json "$service" |
  jq --arg service "$service" '.services[$service] | .scale // .deploy.replicas // 1')}
[[ $replicas =~ ^[1-9][0-9]*$ ]] || { echo "Invalid number of replicas: $replicas" >&2; exit 2; }

old=$(list_containers)
[[ -z $old ]] || find_name "$old" || true

# Compose would start stopped containers again. Only those of an interrupted run have a drain to resume.
for id in $(list_containers --status exited); do rosterctl service resume "$name" "$id" 2>/dev/null || true; done
docker compose rm --force "$service" >/dev/null
existing=$(list_containers --all)
known=$([[ -z $old ]] || list_broken_routes)

trap 'exit 1' HUP INT TERM
trap roll_back EXIT
docker compose up --detach --no-deps --no-recreate --scale "$service=$(($(wc -w <<<"$old") + replicas))" "$service"
new=$(list_new)
(($(wc -w <<<"$new") == replicas)) || { echo "Compose did not create $replicas containers." >&2; exit 1; }
for _ in {1..10}; do find_name "$new" && break || sleep 0.5; done
rosterctl service wait "$name" $new --rendered --timeout "${TIMEOUT:-2m}"
broken=$(list_broken_routes | comm -13 <(echo "$known") -)
[[ -z $broken ]] || { printf 'The new containers have routes that are not served:\n%s\n' "$broken" >&2; exit 1; }

trap 'echo "Deploy incomplete; the new containers were kept. Run it again." >&2' EXIT
if [[ -n $old ]]; then
  instances=$(list_instances "$old")
  [[ -z $instances ]] || rosterctl service drain "$name" $instances --wait --min-remaining "$replicas" -m deploy ${DROP_ROUTES:+--force} ||
    { echo "If the new containers are meant to lack a route, set DROP_ROUTES=1." >&2; exit 1; }
  remove "$old" "$instances"
  rosterctl service wait "$name" $new --rendered --timeout "${TIMEOUT:-2m}"
fi
trap - EXIT
echo "Deployed $service."
