/** `GET ?watch`: selects a watch's format and start revision. Closes all open watches when the server stops. */

import { rosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import * as m from '../../../core/wire/messages.ts';
import type { LocalRpcClient } from '../../../lib/grpc/call/local-rpc-client.ts';
import { badRequest } from './errors.ts';
import type { KvCall } from './kv-call.ts';
import { type AuthorFieldProvider, prefixRange } from './list.ts';
import type { Parameters } from './parameters.ts';
import { formatJsonLine, formatServerSentEvent } from './watch-lines.ts';
import { WatchResponder, type WatchTimings } from './watch-responder.ts';

interface WatchRequest {
  readonly call: KvCall;
  readonly key: ByteString;
  readonly parameters: Parameters;
  readonly authors: AuthorFieldProvider;
  /** Server-Sent Events if true, otherwise JSON lines. */
  readonly serverSentEvents: boolean;
  readonly lastEventId: string | undefined;
  readonly cut: () => void;
}

export class Watches {
  readonly #rpcs: LocalRpcClient;
  readonly #timings: WatchTimings;
  readonly #getCompactRevision: () => number;
  readonly #openWatches = new Set<WatchResponder>();

  /** All open watches are closed when `stopping` is aborted. */
  constructor(
    localRpcs: LocalRpcClient,
    times: WatchTimings,
    compactRevision: () => number,
    stopping: AbortSignal | undefined,
  ) {
    this.#rpcs = localRpcs;
    this.#timings = times;
    this.#getCompactRevision = compactRevision;
    stopping?.addEventListener('abort', () => {
      for (const responder of [...this.#openWatches]) responder.stop(rosterError('Stopped'));
    });
  }

  get size(): number {
    return this.#openWatches.size;
  }

  watch(request: WatchRequest): Promise<Response> {
    const { call, key, parameters, authors, serverSentEvents: sse, cut } = request;
    const create: m.WatchCreateRequest = {
      ...createDefaultMessage(m.WatchCreateRequest),
      ...(parameters.flag('prefix') ? prefixRange(key) : { key }),
      start_revision: resolveStartRevision(request),
      prev_kv: parameters.flag('prev'),
      progress_notify: true,
    };
    return new Promise((resolve, reject) => {
      const responder: WatchResponder = new WatchResponder({
        call,
        create,
        cut,
        authors,
        format: sse ? formatServerSentEvent : formatJsonLine,
        contentType: sse ? 'text/event-stream' : 'application/x-ndjson',
        timings: this.#timings,
        compactRevision: this.#getCompactRevision,
        settle: { resolve, reject },
        onFinished: () => this.#openWatches.delete(responder),
      });
      this.#openWatches.add(responder);
      responder.begin(this.#rpcs.stream(rpcs.watch));
    });
  }
}

/** Last-Event-ID takes precedence over `rev`. Returns 0 to start at the next change. */
function resolveStartRevision({ parameters, lastEventId }: WatchRequest): number {
  if (lastEventId === undefined || lastEventId === '') return parameters.number('rev') ?? 0;
  const seen = /^[0-9]{1,15}$/.test(lastEventId) ? Number(lastEventId) : Number.NaN;
  if (Number.isSafeInteger(seen)) return seen + 1;
  throw badRequest(
    'BadHeader',
    'invalid event ID in the Last-Event-ID header',
    'Send the ID of the last event you received. Event IDs are revision numbers.',
  );
}
