/** Tracks whether the console has read all the data needed to report on health. */
import { computed, signal } from '@preact/signals';
import { NODES_PREFIX } from '../../model/fleet/node-record.ts';
import { SUBSCRIBERS_PREFIX } from '../../model/releases/prefixes.ts';
import { PUBLISHED_PREFIX } from '../../model/renderer-report.ts';
import { FAILURES_PREFIX } from '../../model/services/failure.ts';
import { MARKERS_PREFIX } from '../../model/services/hold-marker.ts';
import { state as connection } from '../store/live.ts';
import type { PairMirror } from '../store/mirror.ts';
import { formatList, t } from '../text/text.ts';
import { filesMirror } from './files.ts';
import { quorum } from './members.ts';
import { failures, markers, nodeRecords, subscribers } from './records.ts';
import { isFleetLoading, mirror, roots } from './services.ts';

const sources = computed((): readonly (readonly [PairMirror, readonly string[]])[] => [
  [mirror, roots.value],
  [nodeRecords, [NODES_PREFIX]],
  [markers, [MARKERS_PREFIX]],
  [failures, [FAILURES_PREFIX]],
  [filesMirror, [PUBLISHED_PREFIX]],
  [subscribers, [SUBSCRIBERS_PREFIX]],
]);

/** These are set by deferred-problems.ts. */
export const areDeferredProblemsLoaded = signal(false);
export const deferredWarning = signal('');
export const findingsWarning = signal('');

export const isLoading = computed(
  () =>
    connection.value === 'connecting' ||
    !areDeferredProblemsLoaded.value ||
    isFleetLoading.value ||
    filesMirror.state.value === 'reading',
);

/** Renderer and subscriber reports have no bearing on service health. */
export const isHealthUnknown = computed(
  () =>
    connection.value === 'reconnecting' ||
    quorum.value?.accepts === false ||
    sources.value.some(
      ([source]) => source !== filesMirror && source !== subscribers && source.state.value === 'failed',
    ),
);

/** Like {@link coverageWarning}, but does not cover failing requests. */
export const sourcesWarning = computed(() => {
  const failed = sources.value.filter(([{ state }]) => state.value === 'failed');
  const isPartial = sources.value.some(([source]) => source.isPartial);
  const scope = isPartial ? t('Showing only what you have permission to read.') : deferredWarning.value;
  if (failed.length === 0) return scope;
  const values = { prefixes: formatList(failed.flatMap(([, prefixes]) => prefixes)) };
  const warning = failed.every(([source]) => source.isDenied)
    ? t('Problems may be hidden: you do not have permission to read {prefixes}.', values)
    : t('Problems may be hidden: failed to read {prefixes}.', values);
  return `${scope} ${warning}`.trim();
});

/** Describes what could not be read, or '' if everything was read. */
export const coverageWarning = computed(() => `${sourcesWarning.value} ${findingsWarning.value}`.trim());
