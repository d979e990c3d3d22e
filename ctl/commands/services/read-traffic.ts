/** Reads what the load balancers publish about the services that the user may read, and describes their findings. */
import { ignoreDenial } from '../../../client/kv/denial.ts';
import { byteStringToUtf8 } from '../../../core/util/bytes.ts';
import { shell } from '../../../core/util/shell-words.ts';
import { buildTraffic, type ServiceFinding, type Traffic } from '../../../model/fleet/traffic.ts';
import { describeFinding } from '../../../model/traffic/finding-text.ts';
import { DECISIONS_PREFIX, TRAFFIC_PREFIX } from '../../../model/traffic/prefix.ts';
import { type Finding, parseTrafficRecord } from '../../../model/traffic/records.ts';
import type { Context } from '../../context/context.ts';
import { listReadablePrefixes } from '../../queries/own-permissions.ts';
import { readRecords } from '../../queries/read-records.ts';

export interface ReadableTraffic extends Traffic {
  /** Set if the user may read none of the records. */
  readonly isDenied: boolean;
}

export async function readTraffic(context: Context, service?: string): Promise<ReadableTraffic> {
  const parse = (key: string, text: string) => (key.startsWith(DECISIONS_PREFIX) ? [] : parseTrafficRecord(key, text));
  const read = (prefix: string) => readRecords(context, prefix, parse).then((found) => found.flat(), ignoreDenial);
  const whole = await read(service === undefined ? TRAFFIC_PREFIX : `${TRAFFIC_PREFIX}${service}/`);
  const parts = whole || service !== undefined ? [] : await listReadablePrefixes(context, TRAFFIC_PREFIX);
  const records = whole ?? (await Promise.all(parts.map(byteStringToUtf8).map(read))).flatMap((each) => each ?? []);
  return { ...buildTraffic(records), isDenied: whole === undefined && parts.length === 0 };
}

export const formatSince = ({ sinceMs }: Finding): string => new Date(sinceMs).toISOString().replace(/\.\d+/, '');

export function suggestRemedy({ service, instance, cause, node }: ServiceFinding): string {
  if (cause === 'connection') return `check that the registered address and port are reachable from ${node}`;
  if (instance === undefined) return "check the service's dependencies, and roll back a recent change";
  return shell`read the instance's log; to stop its traffic, run: rosterctl service drain ${[service]} ${[instance]}`;
}

export function findingToJson(finding: Finding): object {
  const { node, instance, endpoints, cause, evidence } = finding;
  return {
    node,
    instance,
    endpoints,
    cause,
    ...evidence,
    since: formatSince(finding),
    reason: describeFinding(finding),
  };
}
