/** Looks up the authors of key changes. */
import type { Pair } from './keys.ts';
import { rpc } from './session.ts';

export interface ChangeAuthor {
  readonly time: Date;
  readonly name: string;
  /** Whether the name was supplied by the client and is unverified. */
  readonly claimed: boolean;
  readonly reason: string;
}

interface WireAuthor {
  readonly time_ms?: string;
  readonly name?: string;
  readonly kind?: string;
  readonly reason?: string;
}

/**
 * Returns the authors of up to 1,000 key-value pairs, in order. An entry is undefined if the store has no record of the
 * author.
 */
export async function readChangeAuthors(
  pairs: readonly Pick<Pair, 'key' | 'modRevision'>[],
): Promise<(ChangeAuthor | undefined)[]> {
  const changes = pairs.map(({ key, modRevision }) => ({ key: btoa(key), revision: String(modRevision) }));
  const { authors = [] } = await rpc<{ authors?: readonly WireAuthor[] }>('history/authors', { changes });
  return pairs.map((_, i) => {
    const { time_ms: ms, name = '', kind, reason = '' } = authors[i] ?? {};
    return ms === undefined ? undefined : { time: new Date(Number(ms)), name, claimed: kind === 'CLAIMED', reason };
  });
}
