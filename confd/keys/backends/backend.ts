/**
 * The interface and limits for backends without revisions: Redis, files and the environment. listed-keys.ts adapts such
 * a backend to a key source.
 */
import type { KeyValueText } from '../../../lib/text/byte-text.ts';

/** Maximum number of keys read from one backend. */
export const KEYS_MAX = 500_000;
/** Maximum total size of the values read from one backend. */
export const VALUE_BYTES_MAX = 256 * 1024 * 1024;

/** A backend cannot be read or has unusable content. The message names the object and the cause. */
export class BackendError extends Error {
  override name = 'BackendError';
  /** Whether a retry may succeed, for example because the server is not up yet. */
  readonly isTransient: boolean;
  constructor(message: string, isTransient = false) {
    super(message);
    this.isTransient = isTransient;
  }
}

/** Values by normalized key. The value is undefined for a deleted key. */
export type BackendValues = ReadonlyMap<string, KeyValueText | undefined>;

export interface ReadResult {
  /** True if `pairs` is the complete content, false if it holds only the changes since the last read. */
  readonly whole: boolean;
  readonly pairs: BackendValues;
}

export interface KeyBackend {
  /** The name in error messages, such as `redis 127.0.0.1:6379`. */
  readonly name: string;
  /**
   * Returns all keys at or under `scopes`, or the changes since the last read of the same scopes. Other keys may be
   * included. Calls never overlap. The first read after a failure includes everything that the failed read missed.
   */
  read(scopes: readonly string[], signal: AbortSignal): Promise<ReadResult>;
  /** Calls `onChange` whenever a read may return new data. Called once, before the first read. */
  watch(onChange: () => void): void;
  close(): Promise<void>;
}

/** Collects the key-value pairs from one read and throws if they exceed the limits. */
export class KeyValueCollector {
  readonly pairs = new Map<string, KeyValueText>();
  readonly #backendName: string;
  #bytes = 0;

  /** `backendName` appears in error messages. */
  constructor(backendName: string) {
    this.#backendName = backendName;
  }

  set(key: string, value: KeyValueText): void {
    this.pairs.set(key, value);
    this.#bytes += value.length;
    if (this.pairs.size > KEYS_MAX)
      throw new BackendError(`${this.#backendName}: too many keys; the limit is ${KEYS_MAX}`);
    if (this.#bytes > VALUE_BYTES_MAX) {
      throw new BackendError(
        `${this.#backendName}: the total size of the values exceeds the limit of ${VALUE_BYTES_MAX / 1024 / 1024} MiB`,
      );
    }
  }
}
