#!/usr/bin/env bash
# A valid release restarts three instances in turn. A bad one stops after the first instance and is rolled back.
source "$(dirname "$0")/../common.sh"

show() {
  printf '\n$ %s\n' "$*"
  "$@"
}
all_report() { [ "$(rosterctl config status /config/shop/ -w json | grep -o 'shop-[123]' | sort -u | wc -l)" -eq 3 ]; }

show rosterctl config publish /config/shop/ pool=10 -m Initial
for name in shop-1 shop-2 shop-3; do
  start $name roster exec --config /config/shop/ --instance $name --min-healthy 2s -- node "$example/app.mjs"
done
wait_for all_report

show rosterctl config publish /config/shop/ pool=20 -m Growth --wait
# The application crashes with this value, so the command fails.
show rosterctl config publish /config/shop/ pool=50 -m Sale --wait || true
show rosterctl config rollback /config/shop/ --wait
show rosterctl config status /config/shop/
