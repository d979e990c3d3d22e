/** A fingerprint of a service's instances. Unlike a revision, it covers deletions and can be compared across a restore. */
import { encodeUtf8 } from '../byte-text.ts';
import { sha256 } from '../sha256.ts';
import type { Instance } from './instance.ts';

const DIGEST_LENGTH = 16;

/** Digests are compared across software versions, so the fields and their order must never change. */
export function digestInstances(instances: Iterable<Instance>): string {
  const lines = Array.from(instances, ({ id, ip, port, protocol, state, weight, tags, attrs }) => {
    const pairs = Object.keys(attrs)
      .sort()
      .map((name) => [name, attrs[name]]);
    return JSON.stringify([id, ip, port, protocol, state, weight, tags, pairs]);
  });
  return sha256(encodeUtf8(lines.sort().join('\n'))).slice(0, DIGEST_LENGTH);
}
