/**
 * Publishes this member's name and client URLs through the log, as etcd does. Until then the member is reported as
 * unstarted. Retries until it succeeds.
 */

import { RosterError } from '../../../core/errors.ts';
import type { Membership } from '../../../core/membership/membership.ts';
import type { Node } from '../../../core/node/node.ts';
import type { MemberAttributes } from '../../../core/wire/stored.ts';
import { sleep } from '../../../lib/async/wait.ts';

/** Delay between attempts. Without a leader, each attempt runs until the normal request timeout. */
const RETRY_MS = 500;

export interface PublicationDeps {
  readonly node: Pick<Node, 'propose'>;
  membership(): Pick<Membership, 'member'>;
  /** Called before each retry. */
  onRetry(error: RosterError): void;
}

/**
 * Resolves once the cluster has the attributes, or immediately if they are unchanged. Also resolves if the member has
 * been removed or `signal` is aborted.
 */
export async function publishAttributes(
  attributes: MemberAttributes,
  { node, membership, onRetry }: PublicationDeps,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    const known = membership().member(attributes.ID);
    if (known?.name === attributes.name && areUrlsEqual(known.clientURLs, attributes.clientURLs)) return;
    const result = await new Promise<object>((resolve) => node.propose({ member_attributes: attributes }, resolve));
    if (!(result instanceof RosterError) || result.code === 'MemberNotFound' || result.code === 'Stopped') return;
    onRetry(result);
    await sleep(RETRY_MS, signal);
  }
}

function areUrlsEqual(a: readonly string[], b: readonly string[]): boolean {
  return [...a].sort().join() === [...b].sort().join();
}
