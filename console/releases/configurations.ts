/** The release state and the subscribers of every configuration, kept current by watches. */
import { computed, signal } from '@preact/signals';
import { formatCanaryKey, formatConfigurationKey, listPrefixes } from '../../model/releases/key-layout.ts';
import { CONFIGURATIONS_PREFIX } from '../../model/releases/prefixes.ts';
import type { ReleaseStatus } from '../../model/releases/reader.ts';
import { parseState, type ReleasedState, type ReleaseState } from '../../model/releases/state.ts';
import {
  groupReports,
  type InstanceReport,
  listSubscribers,
  parseReport,
  type Subscriber,
} from '../../model/releases/subscribers.ts';
import { PUBLISHED_PREFIX } from '../../model/renderer-report.ts';
import { subscribers } from '../fleet/records.ts';
import { explainStops, type Stop } from '../fleet/rollout-text.ts';
import { listRolloutsUnder, watchRollouts } from '../fleet/rollouts.ts';
import { type Bytes, toText } from '../store/bytes.ts';
import type { Pair } from '../store/keys.ts';
import { PairMirror } from '../store/mirror.ts';
import { listReadablePrefixes } from '../store/permissions.ts';
import { withRefCount } from '../store/ref-count.ts';
import { mirror as templatesMirror, watchTemplates } from '../store/templates.ts';

/** Key-value pairs per request. */
const PAGE_SIZE = 1000;

export const configurationsMirror = new PairMirror(PAGE_SIZE);

export const watchConfigurations = withRefCount(() =>
  configurationsMirror.watchPrefixes(listReadablePrefixes(CONFIGURATIONS_PREFIX)),
);

/** Omits reports that the user may not read. */
export const watchReports = withRefCount(() => {
  const stopRollouts = watchRollouts();
  const stopRenderers = listReadablePrefixes(PUBLISHED_PREFIX).length > 0 ? watchTemplates() : undefined;
  return () => {
    stopRollouts();
    stopRenderers?.();
  };
});

/** Prefixes that have releases but no configuration record. Populated by the Releases screen. */
export const orphanedPrefixes = signal<readonly Bytes[]>([]);

/** Sorted by prefix. A configuration with an invalid or missing record is listed as unreleased; see {@link resolveState}. */
export const configurations = computed((): readonly ReleaseState[] => {
  const { value: pairs } = configurationsMirror.pairs;
  return [...new Set([...listPrefixes(pairs.keys()), ...orphanedPrefixes.value])]
    .sort()
    .map(
      (prefix) =>
        parseState(prefix, pairs.get(formatConfigurationKey(prefix))?.value, pairs.get(formatCanaryKey(prefix))?.value)
          .state,
    );
});

/** The watched state, unless `status` found the records damaged and rebuilt them. */
export function resolveState(prefix: Bytes, status: ReleaseStatus | undefined): ReleaseState {
  if (status?.isDamaged) return status;
  return configurations.value.find((state) => state.prefix === prefix) ?? { kind: 'unreleased', prefix };
}

/** The configuration that contains `key`. */
export function findConfiguration(key: Bytes): ReleasedState | undefined {
  return configurations.value
    .filter((state) => state.kind !== 'unreleased')
    .find(({ prefix }) => key.startsWith(prefix));
}

/** Why the rollouts of the groups that read `prefix` have stopped. */
export const listStops = (prefix: Bytes): Stop[] => listRolloutsUnder(prefix).flatMap(explainStops);

/** Parse cache. A renderer's report can include its output, so only changed reports are re-parsed. */
const reportCache = new WeakMap<Pair, InstanceReport | undefined>();

const reportsByPrefix = computed(() =>
  groupReports(
    [subscribers, templatesMirror]
      .flatMap(({ pairs }) => [...pairs.value.values()])
      .flatMap((pair) => {
        if (!reportCache.has(pair)) reportCache.set(pair, parseReport(pair));
        return reportCache.get(pair) ?? [];
      }),
  ),
);

/** In natural order: web-2 before web-10. */
export function findSubscribers(state: ReleaseState): Subscriber[] {
  const reports = reportsByPrefix.value.get(toText(state.prefix) ?? '') ?? [];
  return listSubscribers(state, reports).sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
}
