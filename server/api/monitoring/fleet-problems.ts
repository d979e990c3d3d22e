/** Counts the problems that `rosterctl failing` lists. This takes seconds for a large fleet, so a thread does it. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { MvccStore } from '../../../core/mvcc/store.ts';
import { type ByteString, prefixEnd, toByteString } from '../../../core/util/bytes.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { NODES_PREFIX } from '../../../model/fleet/node-record.ts';
import { DEFAULT_ROOTS } from '../../../model/fleet/records.ts';
import { SUBSCRIBERS_PREFIX } from '../../../model/releases/report.ts';
import { PUBLISHED_PREFIX } from '../../../model/renderer-report.ts';
import { listHaltIds } from '../../../model/rollouts/ended-halts.ts';
import { FAILURES_PREFIX } from '../../../model/services/failure.ts';
import { MARKERS_PREFIX } from '../../../model/services/hold-marker.ts';
import { NODE_DRAINS_PREFIX } from '../../../model/services/node-drain.ts';
import { OVERRIDES_PREFIX } from '../../../model/services/override.ts';
import type { StoreEntry } from '../../../model/store.ts';
import { TRAFFIC_PREFIX } from '../../../model/traffic/prefix.ts';
import { readBundleSource } from '../../config/package-files.ts';
import { JobThreads } from '../threads/job-threads.ts';
import { BUNDLE_CODE } from '../threads/thread-code.ts';
import type { ProblemsJob, SeverityCounts } from './problems-thread.ts';
import { findTroubledGroups } from './rollout-problems.ts';

const PREFIXES = [
  ...DEFAULT_ROOTS,
  FAILURES_PREFIX,
  OVERRIDES_PREFIX,
  NODE_DRAINS_PREFIX,
  MARKERS_PREFIX,
  NODES_PREFIX,
  PUBLISHED_PREFIX,
  SUBSCRIBERS_PREFIX,
  TRAFFIC_PREFIX,
].filter((prefix, _, all) => !all.some((other) => other !== prefix && prefix.startsWith(other)));

/** Number of keys to read before yielding to other requests. */
const KEYS_PER_SLICE = 500;
const RECORD_BYTES_MAX = 64 * 1024 * 1024;
const COUNT_TIMEOUT_MS = 60_000;
/** A scrape that would have to wait longer gets the previous counts. */
const SCRAPE_WAIT_MS = 2_000;
/** After a count, the next one waits for this multiple of its duration, however often the metrics are scraped. */
const IDLE_FACTOR = 10;

type Store = Pick<MvccStore, 'keys' | 'range' | 'revision'>;

export class FleetProblemCounter {
  readonly #getStore: () => Store;
  readonly #thread = new JobThreads<ProblemsJob, SeverityCounts>({
    code: BUNDLE_CODE,
    data: () => readBundleSource('dist/threads/problems.cjs'),
    threadsMax: 1,
  });
  #counts: SeverityCounts | undefined;
  #counting: Promise<void> | undefined;
  #idleUntilMs = 0;

  /** `getStore` is called for each read, because a snapshot can replace the store. */
  constructor(getStore: () => Store) {
    this.#getStore = getStore;
  }

  /** Resolves with undefined if the counts are unknown, such as when the records exceed the limit. */
  async read(): Promise<SeverityCounts | undefined> {
    if (performance.now() < this.#idleUntilMs) return this.#counts;
    this.#counting ??= this.#update().finally(() => (this.#counting = undefined));
    const waiting = new AbortController();
    await Promise.race([this.#counting, sleep(SCRAPE_WAIT_MS, waiting.signal)]).finally(() => waiting.abort());
    return this.#counts;
  }

  async #update(): Promise<void> {
    const startMs = performance.now();
    this.#counts = await this.#count();
    this.#idleUntilMs = performance.now() + IDLE_FACTOR * (performance.now() - startMs);
  }

  async #count(): Promise<SeverityCounts | undefined> {
    const entries = await readEntries(this.#getStore);
    if (entries === undefined) return undefined;
    // A store that is used only for keys never starts the thread.
    if (entries.length === 0) return { critical: 0, warning: 0 };
    const job = { entries, openHalts: new Set(listHaltIds(await findTroubledGroups(this.#getStore))) };
    const result = await new Promise<SeverityCounts | Error>((done) => this.#thread.add(job, done, COUNT_TIMEOUT_MS));
    return result instanceof Error ? undefined : result;
  }
}

/** Reads at one revision. Resolves with undefined if that gets compacted, or if the records exceed the limit. */
async function readEntries(getStore: () => Store): Promise<StoreEntry[] | undefined> {
  const { revision } = getStore();
  const entries: StoreEntry[] = [];
  let bytesMax = RECORD_BYTES_MAX;
  for (const prefix of PREFIXES) {
    for (let from: ByteString | undefined = prefix; from !== undefined; await nextTurn()) {
      const { next }: { next?: ByteString | undefined } = getStore().keys(from, prefixEnd(prefix), KEYS_PER_SLICE);
      const found = getStore().range(from, next ?? prefixEnd(prefix), { revision, bytesMax });
      if (typeof found === 'string' || found.tooLarge) return undefined;
      for (const { key, value, lease, create_revision: createRevision, mod_revision: modRevision } of found.kvs) {
        entries.push({ key, value: toByteString(value), leaseId: lease, createRevision, modRevision });
        bytesMax -= key.length + value.length;
      }
      if (bytesMax <= 0) return undefined;
      from = next;
    }
  }
  return entries;
}
