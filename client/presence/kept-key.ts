/** A single key that exists for as long as this process runs. Implements `client.keep`. */
import { namesCheck } from '../kv/call-options.ts';
import { valueBytes } from '../kv/key.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { KEEP_NAMES, type KeepOptions, KeptKeys } from './kept-keys.ts';
import type { WantedPairs } from './lease-writer.ts';

const checkKeep = namesCheck<KeepOptions>(KEEP_NAMES);

export class KeptKey extends KeptKeys {
  readonly key: string;
  protected override readonly title: string;
  #value: Uint8Array;

  constructor(client: KeyCalls, key: string, value: string | Uint8Array, options: KeepOptions) {
    checkKeep('keep', options);
    super(client, options);
    this.key = key;
    this.title = `key ${key}`;
    this.#value = valueBytes(value);
  }

  /**
   * Changes the value. Resolves once it is stored, or if the store is unreachable, in which case it is written on
   * recovery.
   */
  async update(value: string | Uint8Array): Promise<void> {
    this.#value = valueBytes(value);
    return this.written();
  }

  protected override wanted(): WantedPairs {
    return new Map([[this.key, this.#value]]);
  }
}
