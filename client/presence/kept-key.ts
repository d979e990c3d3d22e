/** A single key that exists for as long as this process runs. Implements `client.keep`. */
import { createOptionNameCheck } from '../kv/call-options.ts';
import { encodeValue } from '../kv/key.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { KEEP_OPTION_NAMES, type KeepOptions, ManagedKeys } from './kept-keys.ts';
import type { DesiredKeys } from './lease-writer.ts';

const checkKeepOptions = createOptionNameCheck<KeepOptions>(KEEP_OPTION_NAMES);

/**
 * A key that exists for as long as this process runs, which `RosterClient.keep` returns. It is an EventEmitter that
 * emits `written` whenever the key has been stored, and `problem` with an error if that fails.
 */
export class KeptKey extends ManagedKeys {
  /** The key that was passed to `keep`. */
  readonly key: string;
  protected override readonly title: string;
  #value: Uint8Array;

  constructor(client: KeyCalls, key: string, value: string | Uint8Array, options: KeepOptions) {
    checkKeepOptions('keep', options);
    super(client, options);
    this.key = key;
    this.title = `key ${key}`;
    this.#value = encodeValue(value);
  }

  /**
   * Changes the value. Resolves once it is stored, or if the store is unreachable, in which case it is written on
   * recovery.
   */
  async update(value: string | Uint8Array): Promise<void> {
    this.#value = encodeValue(value);
    return this.written();
  }

  protected override wanted(): DesiredKeys {
    return new Map([[this.key, this.#value]]);
  }
}
