/** Mirrors and writes the records by which load balancers agree: the owners of routes and the users of addresses. */
import type { EtcdClient } from '../../client/kv/api.ts';
import { DENIED_RETRY_MS, isDenial } from '../../client/kv/denial.ts';
import { decodeText, prefixRange } from '../../client/kv/key.ts';
import { FreshnessTracker } from '../../client/mirror/freshness.ts';
import { mirror, type TailOptions } from '../../client/mirror/mirror.ts';
import { RosterError } from '../../core/errors.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import { EventType, type KeyValue, type RequestOp } from '../../core/wire/messages.ts';
import { DECISIONS_PREFIX } from '../../model/traffic/prefix.ts';

/** A render can wait for a call, and must go ahead during an outage. */
export const CALL_OPTIONS = { timeoutMs: 1_000 };
/** By default, a transaction is limited to 128 operations, which includes those of a nested one. */
const BATCH_SIZE = 64;

export interface Decision {
  readonly key: string;
  /** Undefined if the key has been deleted. */
  readonly text: string | undefined;
  readonly created: number;
  readonly modified: number;
}

export interface DecisionListener {
  /** With `isList`, these are all the records, and no others exist. */
  onDecisions(decisions: readonly Decision[], isList: boolean): void;
  /** Called when {@link DecisionStore.state} has changed. */
  onAccessChange(): void;
  onError(error: RosterError): void;
}

export type WriteOutcome = 'sent' | 'denied' | 'failed';

const toDecision = (kv: KeyValue, isDeleted = false): Decision => ({
  key: byteStringToUtf8(kv.key),
  text: isDeleted ? undefined : decodeText(kv.value),
  created: kv.create_revision,
  modified: kv.mod_revision,
});

export class DecisionStore {
  readonly #client: EtcdClient;
  readonly #isPreview: boolean;
  /** Not the catalog's, because routing goes on without these records. */
  readonly #tracker = new FreshnessTracker();
  readonly #stop = new AbortController();
  #state: 'loading' | 'readable' | 'denied' = 'loading';

  /** A preview writes nothing. */
  constructor(client: EtcdClient, isPreview: boolean) {
    this.#client = client;
    this.#isPreview = isPreview;
  }

  /** `denied` is the state of a renderer without the load-balancer preset. */
  get state(): 'loading' | 'readable' | 'denied' {
    return this.#state;
  }

  /** Resolves after {@link close}. */
  async watch(listener: DecisionListener): Promise<void> {
    let hasListed = false;
    const setState = (state: 'readable' | 'denied'): void => {
      if (state === this.#state) return;
      this.#state = state;
      listener.onAccessChange();
    };
    const { signal } = this.#stop;
    const options: TailOptions = {
      signal,
      tracker: this.#tracker,
      onDenied: () => {
        setState('denied');
        return DENIED_RETRY_MS;
      },
      onError: (error) => (isDenial(error) ? setState('denied') : listener.onError(error)),
      onConfirmed: () => {
        if (hasListed) setState('readable');
      },
    };
    for await (const update of mirror(this.#client, prefixRange(DECISIONS_PREFIX), options)) {
      if (signal.aborted) return;
      if (update.kind === 'progress') continue;
      const decisions =
        update.kind === 'list'
          ? update.kvs.map((kv) => toDecision(kv))
          : update.events.map(({ type, kv }) => toDecision(kv, type === EventType.values.DELETE));
      listener.onDecisions(decisions, update.kind === 'list');
      hasListed = true;
      setState('readable');
    }
  }

  /** Each operation carries its own condition. The watch delivers the result, whichever load balancer wrote first. */
  async write(operations: readonly RequestOp[]): Promise<WriteOutcome> {
    if (this.#isPreview || this.#state !== 'readable') return 'denied';
    try {
      for (let at = 0; at < operations.length; at += BATCH_SIZE)
        await this.#client.txn({ success: operations.slice(at, at + BATCH_SIZE) }, CALL_OPTIONS);
      return 'sent';
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      return isDenial(error) ? 'denied' : 'failed';
    }
  }

  close(): void {
    this.#stop.abort();
    this.#tracker.close();
  }
}
