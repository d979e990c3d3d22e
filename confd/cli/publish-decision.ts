/** Decides whether a renderer publishes its status if `--publish` does not say. */
import type { Client } from '../../client/etcd/client.ts';
import { isDenial, isPermitted } from '../../client/kv/denial.ts';
import { del } from '../../client/kv/txn.ts';
import { RETRY_MAX_MS, RETRY_MIN_MS } from '../../client/mirror/mirror.ts';
import { isTransient } from '../../core/errors.ts';
import { Backoff, sleep } from '../../lib/async/wait.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import { formatPublishedKey } from '../../model/renderer-report.ts';

/**
 * Resolves with true if the store is Roster's and the user may write the node's reports. Waits for the store until the
 * client is closed. Never rejects.
 */
export async function decideToPublish(client: Client, node: string, log: Logger): Promise<boolean> {
  const prefix = formatPublishedKey(node, '');
  const backoff = new Backoff(RETRY_MIN_MS, RETRY_MAX_MS);
  while (!client.closed.aborted) {
    try {
      if ((await client.status()).roster === undefined) return false;
      // Unlike a put, a delete also passes while the store is full.
      if (await isPermitted(client, del(prefix), {})) return true;
      log.info({ prefix }, 'not publishing template status without write permission');
      return false;
    } catch (error) {
      // The key mirror reports why the store is unusable.
      log.debug({ error: toErrorMessage(error) }, 'cannot determine whether to publish template status');
      if (isDenial(error) || (!isTransient(error) && (await isAnswering(client)))) return false;
    }
    await sleep(backoff.next(), client.closed);
  }
  return false;
}

/** A rejected login can be corrected later, whereas a proxy that serves only keys must not keep the renderer waiting. */
function isAnswering(client: Client): Promise<boolean> {
  return client.txn({}).then(
    () => true,
    () => false,
  );
}
