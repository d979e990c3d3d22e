/** Plans drains, resumes and weight changes as rosterctl does, from the fleet as it was at one revision. */
import {
  type FleetReading,
  groupRemovals,
  listEmptiedRoutes,
  listEmptiedServices,
  listGuardConditions,
  listSurvivors,
} from '../../model/fleet/drain-guard.ts';
import { buildFleet, type Fleet } from '../../model/fleet/fleet.ts';
import { NODES_PREFIX } from '../../model/fleet/node-record.ts';
import { DRAINS_PREFIX } from '../../model/services/drain-record.ts';
import { FAILURES_PREFIX } from '../../model/services/failure.ts';
import { MARKERS_PREFIX } from '../../model/services/hold-marker.ts';
import { NODE_DRAINS_PREFIX } from '../../model/services/node-drain.ts';
import {
  type Edit,
  type OverridePlan,
  planOverrides,
  type TargetInstance,
} from '../../model/services/override-plan.ts';
import { OVERRIDES_PREFIX } from '../../model/services/override.ts';
import { TRAFFIC_PREFIX } from '../../model/traffic/prefix.ts';
import { parseTrafficRecord, type RouteVerdict } from '../../model/traffic/records.ts';
import { type Bytes, fromText, toLossyText } from '../store/bytes.ts';
import { type Pair, readAll } from '../store/keys.ts';
import { mayRead, mayReadKey, mayWriteKey } from '../store/permissions.ts';
import { PAGE_SIZE } from './records.ts';
import { parseRecord, roots } from './services.ts';

export interface DrainSnapshot extends Fleet, FleetReading {
  readonly entries: ReadonlyMap<Bytes, Pair>;
}

/** Reads one service or, without `service`, all of them. Skips the prefixes that the user may not read. */
export async function readDrainSnapshot(service?: string): Promise<DrainSnapshot> {
  const suffix = service === undefined ? '' : fromText(`${service}/`);
  const perService = [
    ...roots.peek(),
    OVERRIDES_PREFIX,
    DRAINS_PREFIX,
    FAILURES_PREFIX,
    MARKERS_PREFIX,
    TRAFFIC_PREFIX,
  ];
  const prefixes = [...perService.map((root) => root + suffix), NODE_DRAINS_PREFIX, NODES_PREFIX].filter(mayRead);
  const [first = OVERRIDES_PREFIX + suffix, ...others] = prefixes;
  const { pairs, revision } = await readAll(first, PAGE_SIZE);
  const rest = await Promise.all(others.map((prefix) => readAll(prefix, PAGE_SIZE, { at: revision })));
  const entries = new Map(
    [...pairs, ...rest.flatMap((range) => range.pairs)].map((pair) => [
      pair.key,
      { ...pair, leaseId: BigInt(pair.lease) },
    ]),
  );
  return {
    ...buildFleet(entries.values().flatMap((pair) => [parseRecord(pair) ?? []].flat())),
    entries,
    revision,
    wasRead: (prefix) => prefixes.some((each) => fromText(prefix).startsWith(each)),
    findModRevision: (key) => entries.get(fromText(key))?.modRevision ?? 0,
  };
}

export function listRecords({ entries }: DrainSnapshot, prefix: string): { key: string; text: string }[] {
  const pairs = [...entries.values()].filter(({ key }) => key.startsWith(fromText(prefix)));
  return pairs.map(({ key, value }) => ({ key: toLossyText(key), text: toLossyText(value) }));
}

function listVerdicts(snapshot: DrainSnapshot, service: string): RouteVerdict[] {
  return listRecords(snapshot, `${TRAFFIC_PREFIX}${service}/`).flatMap(({ key, text }) => {
    const record = parseTrafficRecord(key, text);
    return record?.kind === 'routes' ? record.routes : [];
  });
}

export interface DrainPlan extends OverridePlan {
  /** The services, and the routes of other services, that would have no serving instance left. */
  readonly outages: readonly string[];
}

export function planDrain(
  snapshot: DrainSnapshot,
  targets: readonly TargetInstance[],
  edit: Edit,
  stopsTraffic: boolean,
): DrainPlan {
  const removals = stopsTraffic ? groupRemovals(snapshot.services, targets) : [];
  const emptied = listEmptiedServices(removals);
  const routes = removals
    .filter(({ name }) => !emptied.includes(name))
    .flatMap((removal) => listEmptiedRoutes(removal, listVerdicts(snapshot, removal.name)));
  const guard = stopsTraffic ? listGuardConditions(targets, listSurvivors(removals), snapshot) : [];
  const { conditions, writes, results } = planOverrides(targets, edit, snapshot, guard);
  // Without permission for the drain records, the override alone drains an instance until it is resumed.
  const isOffLimits = (key: Bytes) => key.startsWith(DRAINS_PREFIX) && !(mayReadKey(key) && mayWriteKey(key));
  return {
    conditions: conditions.filter(({ key }) => !isOffLimits(key)),
    writes: writes.filter(({ key }) => !isOffLimits(key)),
    results,
    outages: [...emptied, ...routes],
  };
}
