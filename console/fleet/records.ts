/**
 * Records that agents report in addition to services (`model/`): node records, hold markers, failures, and the keys
 * that services read.
 */

import { NODES_PREFIX } from '../../model/fleet/node-record.ts';
import { FAILURES_PREFIX } from '../../model/services/failure.ts';
import { MARKERS_PREFIX } from '../../model/services/hold-marker.ts';
import { READS_PREFIX } from '../../model/services/reads.ts';
import { fromText } from '../store/bytes.ts';
import { PairMirror } from '../store/mirror.ts';
import { withRefCount } from '../store/ref-count.ts';

/** Key-value pairs per request. */
export const PAGE_SIZE = 2000;
const FAILURES_ROOT = fromText(FAILURES_PREFIX);
const READS_ROOT = fromText(READS_PREFIX);

export const failures = new PairMirror(PAGE_SIZE);
export const markers = new PairMirror(PAGE_SIZE);
export const nodeRecords = new PairMirror(PAGE_SIZE);
export const reads = new PairMirror(PAGE_SIZE);
/** Subscriber reports and rollout records. Watched by rollouts.ts. */
export const subscribers = new PairMirror(PAGE_SIZE);

export const watchRecords = withRefCount(() => {
  const stops = [
    failures.watchReadable([FAILURES_ROOT]),
    markers.watchReadable([MARKERS_PREFIX]),
    nodeRecords.watchPrefixes([NODES_PREFIX]),
    reads.watchReadable([READS_ROOT]),
  ];
  return () => {
    for (const stop of stops) stop();
  };
});
