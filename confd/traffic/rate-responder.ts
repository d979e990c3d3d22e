/** Answers the queries of `rosterctl route list --traffic`. See model/traffic/rate-records.ts. */
import type { EtcdClient } from '../../client/kv/api.ts';
import { DENIED_RETRY_MS } from '../../client/kv/denial.ts';
import { decodeText, prefixRange } from '../../client/kv/key.ts';
import { FreshnessTracker } from '../../client/mirror/freshness.ts';
import { mirror } from '../../client/mirror/mirror.ts';
import { RosterError } from '../../core/errors.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import {
  formatAnswersPrefix,
  parseRateQuery,
  QUERIES_PREFIX,
  type RateAnswer,
  type RateQuery,
} from '../../model/traffic/rate-records.ts';

/** Limit on the queries of one revision or list, so that a flood of them cannot keep a renderer busy. */
const QUERIES_MAX = 16;
const WRITE_TIMEOUT_MS = 2_000;

/** Resolves once `signal` is aborted. `name` is unique to the renderer. */
export async function answerRateQueries(
  client: EtcdClient,
  name: string,
  answer: (query: RateQuery) => RateAnswer,
  signal: AbortSignal,
): Promise<void> {
  // Not the renderer's, because routing goes on without these records.
  const tracker = new FreshnessTracker();
  try {
    const options = { signal, tracker, onDenied: () => DENIED_RETRY_MS };
    for await (const update of mirror(client, prefixRange(QUERIES_PREFIX), options)) {
      if (update.kind === 'progress') continue;
      const kvs = update.kind === 'list' ? update.kvs : update.events.map(({ kv }) => kv);
      // A deleted query has no lease. Without one, nothing would remove the answer either.
      for (const { key, value, lease } of kvs.filter(({ lease }) => lease !== 0n).slice(-QUERIES_MAX)) {
        const prefix = formatAnswersPrefix(byteStringToUtf8(key).slice(QUERIES_PREFIX.length));
        const text = JSON.stringify(answer(parseRateQuery(decodeText(value))));
        await client.put(prefix + name, text, { lease, signal, timeoutMs: WRITE_TIMEOUT_MS }).catch((error) => {
          // The client reports the missing answer, unless it has given up.
          if (!(error instanceof RosterError || signal.aborted)) throw error;
        });
      }
    }
  } finally {
    tracker.close();
  }
}
