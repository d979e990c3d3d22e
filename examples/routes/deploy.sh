#!/usr/bin/env bash
# Replaces the containers of one Compose service on this host without failing a request.
# Run it in the project directory, or set COMPOSE_FILE. Requires jq.
#   TIMEOUT      how long the new containers may take to become healthy (default: 2m)
#   REPLICAS     how many containers to start (default: the number in the Compose file)
#   DROP_ROUTES  set it to 1 if the new containers are meant to lack a route or a service name of the old ones
set -euf -o pipefail

service=${1:?usage: deploy.sh COMPOSE_SERVICE [ROSTER_SERVICE...]}
given=$(printf '%s\n' "${@:2}" | sort -u)

list_containers() { docker compose ps --quiet "$@" "$service" | sort; }
list_new() { list_containers --all | comm -13 <(echo "$existing") -; }

# Containers are matched by ID, because Compose uses the same names on every host.
is_listed='select(.container // "none" | inside($ids))'

# Lists the services in which the containers are registered, which can be one for each port.
list_names() {
  { rosterctl get --prefix /catalog/ --print-value-only 2>/dev/null || true; } |
    jq -rR --arg ids "$1" "fromjson? | objects | $is_listed | .name" | sort -u - <(echo "$given") | sed '/^$/d'
}

list_instances() { rosterctl service get "$1" -w json | jq -r --arg ids "$2" ".instances[] | $is_listed | .id"; }

list_routes() { for name in $1; do rosterctl route list "$name" -w json || return; done; }

# The count shows whether the new containers declare a route too.
list_foreign_routes() {
  list_routes "$1" | jq -r '.[] | "\(.route) (instances: \(.total)): \(.outcomes[].reasons[]? |
    select(test("^the route (belongs to|is served by) ")))"' | sort -u
}

list_broken_routes() {
  list_routes "$1" | jq -r '.[] | .route as $route | .outcomes[] |
    select(.state | IN("invalid", "rejected", "partial", "limit", "refused", "unsupported")) |
    "\($route): \(.reasons[])"' | sort -u
}

wait_for_new() {
  for name in $names; do rosterctl service wait "$name" $new --rendered --timeout "${TIMEOUT:-2m}"; done
}

# Resumes before it removes, so that the next run can still find a drain that an interruption leaves behind.
declare -A drained=()
remove() {
  docker stop $1 >/dev/null
  for name in "${!drained[@]}"; do rosterctl service resume "$name" ${drained[$name]}; done
  docker rm $1 >/dev/null
}

roll_back() {
  echo "Deploy failed; rolling back." >&2
  new=$(list_new)
  [[ -n $new ]] || return 0
  for name in $names; do
    # Some of them may already receive requests.
    instances=$(list_instances "$name" "$new") || true
    [[ -n $instances ]] || continue
    # A new service has nothing else to serve. Otherwise, the containers stay if the old ones no longer serve.
    force=$(grep -qxF "$name" <<<"$old_names" || echo --force)
    if ! output=$(rosterctl service drain "$name" $instances --wait $force -m "failed deploy" 2>&1); then
      [[ $output != *"service \"$name\" would have no serving"* ]] || { echo "Kept the new containers, because no others are serving." >&2; return 0; }
      # Only a route that the old containers never had can lose its last instance.
      rosterctl service drain "$name" $instances --wait --force -m "failed deploy" >/dev/null || true
    fi
    drained[$name]=$instances
  done
  # Removes them even if the cluster is unreachable.
  remove "$new" || true
}

replicas=${REPLICAS:-$(docker compose config --format json "$service" |
  jq --arg service "$service" '.services[$service] | .scale // .deploy.replicas // 1')}
[[ $replicas =~ ^[1-9][0-9]*$ ]] || { echo "Invalid number of replicas: $replicas" >&2; exit 2; }

old=$(list_containers)
old_names=$([[ -z $old ]] || list_names "$old")
[[ -z $old ]] || old_names=${old_names:-$service}
names=${old_names:-${given:-$service}}

# Compose would start stopped containers again. Only those of an interrupted run have a drain to resume.
for id in $(list_containers --status exited); do
  for name in $names; do rosterctl service resume "$name" "$id" 2>/dev/null || true; done
done
docker compose rm --force "$service" >/dev/null
existing=$(list_containers --all)
known=$(list_broken_routes "$old_names")
known_foreign=$(list_foreign_routes "$old_names")

trap 'exit 1' HUP INT TERM
trap roll_back EXIT
docker compose up --detach --no-deps --no-recreate --scale "$service=$(($(wc -w <<<"$old") + replicas))" "$service"
new=$(list_new)
(($(wc -w <<<"$new") == replicas)) || { echo "Compose did not create $replicas containers." >&2; exit 1; }
for _ in {1..10}; do
  found=$(list_names "$new")
  [[ -z $found ]] || { names=$found; break; }
  sleep 0.5
done
lost=$(comm -23 <(echo "$old_names") <(echo "$names"))
if [[ -n $lost && ${DROP_ROUTES:-} != 1 ]]; then
  echo "The new containers register as" $names "and not as" $lost". If you meant to change the name, the ports or the routes, set DROP_ROUTES=1." >&2
  exit 1
fi
wait_for_new
broken=$(list_broken_routes "$names" | comm -13 <(echo "$known") -)
[[ -z $broken ]] || { printf 'The new containers have routes that are not served:\n%s\n' "$broken" >&2; exit 1; }

trap 'echo "Deploy incomplete; the new containers were kept. Fix the cause, and run it again." >&2' EXIT
# A route can be moved only to a service that declares it, so the new containers stay.
foreign=$(list_foreign_routes "$names" | comm -13 <(echo "$known_foreign") -)
if [[ -n $foreign ]]; then
  printf 'The new containers have routes of another service:\n%s\n' "$foreign" >&2
  echo "Move a route only if this service should have it. Otherwise, remove it from the label." >&2
  [[ -z $lost ]] || echo "The next run needs DROP_ROUTES=1 too." >&2
  exit 1
fi
if [[ -n $old ]]; then
  for name in $old_names; do
    instances=$(list_instances "$name" "$old")
    [[ -n $instances ]] || continue
    flags=$(grep -qxF "$name" <<<"$lost" || echo --min-remaining "$replicas"; [[ ${DROP_ROUTES:-} != 1 ]] || echo --force)
    rosterctl service drain "$name" $instances --wait $flags -m deploy ||
      { echo "If the new containers lack a route, restore it, or set DROP_ROUTES=1." >&2; exit 1; }
    drained[$name]=$instances
  done
  remove "$old"
  wait_for_new
fi
trap - EXIT
echo "Deployed $service."
