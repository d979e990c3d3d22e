/** An order-independent hash of all instances, which lets replicas check that they have the same state. */
import { createHash } from 'node:crypto';
import type { AgentService } from '../../service/service.ts';

export class InstanceDigest {
  readonly #hashes = new Map<string, bigint>();
  /** XOR of the per-group hashes, so that one group can be replaced without rehashing the rest. */
  #combinedHash = 0n;

  get value(): string {
    return this.#combinedHash.toString(16);
  }

  set(group: string, instances: readonly AgentService[]): void {
    this.#combinedHash ^= this.#hashes.get(group) ?? 0n;
    this.#hashes.delete(group);
    if (instances.length === 0) return;
    // Exclude failures, because each replica records its own failure timestamps.
    const text = JSON.stringify(instances.map((instance) => ({ ...instance, failures: undefined })));
    const hash = createHash('sha256').update(text).digest().readBigUInt64BE();
    this.#hashes.set(group, hash);
    this.#combinedHash ^= hash;
  }
}
