/** Live view of the findings and route states that the user may read. Not part of the initial bundle. */
import { computed } from '@preact/signals';
import { buildTraffic } from '../../model/fleet/traffic.ts';
import { groupBy } from '../../model/grouping.ts';
import { TRAFFIC_PREFIX } from '../../model/traffic/prefix.ts';
import { parseTrafficRecord, type TrafficRecord } from '../../model/traffic/records.ts';
import { fromText, toLossyText } from '../store/bytes.ts';
import type { Pair } from '../store/keys.ts';
import { PairMirror } from '../store/mirror.ts';
import { withRefCount } from '../store/ref-count.ts';
import { t } from '../text/text.ts';
import { PAGE_SIZE } from './records.ts';

export const trafficMirror = new PairMirror(PAGE_SIZE);

export const watchTraffic = withRefCount(() => trafficMirror.watchReadable([TRAFFIC_PREFIX]));

export const isTrafficLoading = computed(() => trafficMirror.state.value === 'reading');

/** Every load balancer has a record for every routed service, so a change re-parses only its own key. */
const recordCache = new WeakMap<Pair, TrafficRecord | undefined>();

function parseRecord(pair: Pair): TrafficRecord | undefined {
  if (!recordCache.has(pair)) recordCache.set(pair, parseTrafficRecord(toLossyText(pair.key), toLossyText(pair.value)));
  return recordCache.get(pair);
}

export const traffic = computed(() =>
  buildTraffic([...trafficMirror.pairs.value.values()].flatMap((pair) => parseRecord(pair) ?? [])),
);

export const findingsByService = computed(() => groupBy(traffic.value.findings, ({ service }) => service));

/** Why the findings of some of these services are unknown, or '' if they were all read. */
export function explainUnknownFindings(names: readonly string[]): string {
  if (names.length === 0) return '';
  const values = { prefix: TRAFFIC_PREFIX };
  if (trafficMirror.state.value === 'failed' && !trafficMirror.isDenied)
    return t('Failing requests may be hidden: failed to read {prefix}.', values);
  if (names.every((name) => trafficMirror.covers(fromText(`${TRAFFIC_PREFIX}${name}/`)))) return '';
  return t('Failing requests may be hidden: you do not have permission to read {prefix}.', values);
}
