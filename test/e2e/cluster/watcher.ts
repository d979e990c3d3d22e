/**
 * Watches a series of random members, resuming at the next revision each time. Uses raw streams so that no client
 * library can mask a server error.
 */

import { prefixRange } from '../../../client/kv/key.ts';
import { Endpoint } from '../../../client/transport/endpoint.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import type { Prng } from '../../../core/util/prng.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { WatchCreateRequest, type WatchResponse } from '../../../core/wire/messages.ts';
import { sleep } from '../../../lib/async/wait.ts';
import type { WatchCursor } from './timeline.ts';

const CONNECT_TIMEOUT_MS = 300;
/** Minimum and maximum time spent watching one member. */
const STREAM_MIN_MS = 1_000;
const STREAM_MAX_MS = 6_000;
const PROGRESS_INTERVAL_MS = 250;

export interface WatcherOptions {
  prefix: string;
  place: WatchCursor;
  prng: Prng;
  /** The current endpoints. */
  endpoints: () => readonly string[];
  onStream: () => void;
  onRevision: (revision: number) => void;
  /** Whether to request progress notifications periodically and check later events against them. */
  requestProgress: boolean;
  token: string | undefined;
  signal: AbortSignal;
}

/** Watches until `signal` fires. Rejects when the next revision has been compacted. */
export async function runWatcher(options: WatcherOptions): Promise<void> {
  const { prng, signal } = options;
  while (!signal.aborted) {
    const names = options.endpoints();
    const endpoint = new Endpoint(names[prng.int(names.length)]!, undefined, {}, () => options.token);
    try {
      if (!(await endpoint.connect(Date.now() + CONNECT_TIMEOUT_MS, signal))) continue;
      options.onStream();
      await readStream(endpoint, options, STREAM_MIN_MS + prng.int(STREAM_MAX_MS - STREAM_MIN_MS));
    } finally {
      endpoint.close();
      await sleep(10, signal);
    }
  }
}

/** Reads one stream until it ends or fails, or until `durationMs` elapses. */
function readStream(endpoint: Endpoint, options: WatcherOptions, durationMs: number): Promise<void> {
  const { place, prefix, signal } = options;
  const stream = endpoint.stream(rpcs.watch, { requireLeader: true });
  return new Promise((resolve, reject) => {
    let finished = false;
    const end = (failure?: Error): void => {
      if (finished) return;
      finished = true;
      clearTimeout(timer);
      clearInterval(progressTimer);
      signal.removeEventListener('abort', stop);
      stream.cancel();
      if (failure === undefined) resolve();
      else reject(failure);
    };
    const stop = (): void => end();
    const timer = setTimeout(stop, durationMs);
    const progressTimer = setInterval(
      () => options.requestProgress && stream.write({ progress_request: {} }),
      PROGRESS_INTERVAL_MS,
    );
    signal.addEventListener('abort', stop);
    stream.on('error', stop);
    stream.on('end', stop);
    stream.on('data', (response: WatchResponse) => {
      // Ignore responses that arrive after cancellation. The next stream redelivers their events.
      if (finished) return;
      const { events, header } = response;
      if (response.compact_revision > 0) end(new Error(`${place.name} at ${place.nextRevision}: compacted`));
      else if (response.canceled) end();
      else if (events.length > 0) {
        place.recordEvents(events);
        options.onRevision(place.last);
      } else if (!response.created && options.requestProgress) place.recordProgress(header!.revision);
    });
    stream.write({
      create_request: {
        ...createDefaultMessage(WatchCreateRequest),
        ...prefixRange(prefix),
        start_revision: place.nextRevision,
      },
    });
    if (signal.aborted) end();
  });
}
