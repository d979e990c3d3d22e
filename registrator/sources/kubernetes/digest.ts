/** A hash of all instances that is independent of the order of their changes, so that replicas can compare their copies. */
import { createHash } from 'node:crypto';
import type { Service } from '../../service/service.ts';

export class InstanceDigest {
  readonly #hashes = new Map<string, bigint>();
  #combined = 0n;

  get value(): string {
    return this.#combined.toString(16);
  }

  set(group: string, instances: readonly Service[]): void {
    this.#combined ^= this.#hashes.get(group) ?? 0n;
    this.#hashes.delete(group);
    if (instances.length === 0) return;
    // The time of a failure is each replica's own.
    const text = JSON.stringify(instances.map((instance) => ({ ...instance, failures: undefined })));
    const hash = createHash('sha256').update(text).digest().readBigUInt64BE();
    this.#hashes.set(group, hash);
    this.#combined ^= hash;
  }
}
