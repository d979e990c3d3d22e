/** Confirms that the agent can reach a quorum of the cluster. */
import type { CallOptions } from '../../../../client/kv/api.ts';
import { keyBytes } from '../../../../client/kv/key.ts';
import type { KeyCalls } from '../../../../client/kv/key-calls.ts';
import { RosterError } from '../../../../core/errors.ts';
import type { RunningAgent } from '../../../agent/agent.ts';
import type { Layout } from '../../../layouts/layout.ts';

const LEADER_TIMEOUT_MS = 4_000;

/**
 * Returns the store's revision from a linearizable read, or the error if the read fails. Only a member in contact with
 * a quorum can serve such a read. The agent needs read permission on `key`, which does not have to exist.
 */
export async function confirmRevision(
  client: KeyCalls,
  key: string,
  options: CallOptions,
): Promise<number | RosterError> {
  try {
    const { header } = await client.range({ key: keyBytes(key), count_only: true }, options);
    return header!.revision;
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    return error;
  }
}

/**
 * Creates the check behind `/v1/status/leader`. With Redis, `client` is undefined and the check passes as long as
 * registry writes succeed.
 */
export function createLeaderCheck(
  agent: RunningAgent,
  client: KeyCalls | undefined,
  [layout]: readonly Layout[],
): () => Promise<boolean> {
  if (client === undefined || layout === undefined) {
    return async () => agent.writes.trouble === '' && agent.flush(LEADER_TIMEOUT_MS);
  }
  return async () => typeof (await confirmRevision(client, layout.root, { timeoutMs: LEADER_TIMEOUT_MS })) === 'number';
}
