/**
 * Watches a series of random members, resuming at the next revision each time. Uses raw streams so that no client
 * library can mask a server error.
 */

import { prefixRange } from '../../../client/kv/key.ts';
import { Endpoint } from '../../../client/transport/endpoint.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import type { Prng } from '../../../core/util/prng.ts';
import { defaults } from '../../../core/wire/binary.ts';
import { WatchCreateRequest, type WatchResponse } from '../../../core/wire/messages.ts';
import { sleep } from '../../../lib/host/wait.ts';
import type { WatchPlace } from './timeline.ts';

const CONNECT_MS = 300;
/** Minimum and maximum time spent watching one member. */
const STAY_MIN_MS = 1_000;
const STAY_MAX_MS = 6_000;
const PROGRESS_EVERY_MS = 250;

export interface WatcherOptions {
  prefix: string;
  place: WatchPlace;
  prng: Prng;
  /** The current endpoints. */
  endpoints: () => readonly string[];
  onStream: () => void;
  onRevision: (revision: number) => void;
  /** Whether to request progress notifications periodically and check later events against them. */
  progress: boolean;
  token: string | undefined;
  signal: AbortSignal;
}

/** Watches until `signal` fires. Rejects when the next revision has been compacted. */
export async function watchOn(options: WatcherOptions): Promise<void> {
  const { prng, signal } = options;
  while (!signal.aborted) {
    const names = options.endpoints();
    const endpoint = new Endpoint(names[prng.int(names.length)]!, undefined, {}, () => options.token);
    try {
      if (!(await endpoint.connect(Date.now() + CONNECT_MS, signal))) continue;
      options.onStream();
      await stay(endpoint, options, STAY_MIN_MS + prng.int(STAY_MAX_MS - STAY_MIN_MS));
    } finally {
      endpoint.close();
      await sleep(10, signal);
    }
  }
}

/** Reads one stream until it ends or fails, or until `durationMs` elapses. */
function stay(endpoint: Endpoint, options: WatcherOptions, forMs: number): Promise<void> {
  const { place, prefix, signal } = options;
  const stream = endpoint.stream(rpcs.watch, { requireLeader: true });
  return new Promise((resolve, reject) => {
    let over = false;
    const end = (failure?: Error): void => {
      if (over) return;
      over = true;
      clearTimeout(timer);
      clearInterval(asking);
      signal.removeEventListener('abort', stop);
      stream.cancel();
      if (failure === undefined) resolve();
      else reject(failure);
    };
    const stop = (): void => end();
    const timer = setTimeout(stop, forMs);
    const asking = setInterval(() => options.progress && stream.write({ progress_request: {} }), PROGRESS_EVERY_MS);
    signal.addEventListener('abort', stop);
    stream.on('error', stop);
    stream.on('end', stop);
    stream.on('data', (response: WatchResponse) => {
      // Ignore responses that arrive after cancellation. The next stream redelivers their events.
      if (over) return;
      const { events, header } = response;
      if (response.compact_revision > 0) end(new Error(`${place.name} at ${place.next}: compacted`));
      else if (response.canceled) end();
      else if (events.length > 0) {
        place.take(events);
        options.onRevision(place.last);
      } else if (!response.created && options.progress) place.progress(header!.revision);
    });
    stream.write({
      create_request: { ...defaults(WatchCreateRequest), ...prefixRange(prefix), start_revision: place.next },
    });
    if (signal.aborted) end();
  });
}
