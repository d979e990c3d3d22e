/** A distributed counter. The value is stored as a decimal string, so any client can read it. */
import { GrpcStatus, otherError } from '../../core/errors.ts';
import type { AnyClient } from '../kv/api.ts';
import { toEtcdClient, toRecipeName } from './any-client.ts';
import { type AtomicallyOptions, atomically, type Memory } from './stm.ts';

/** A distributed integer that is updated atomically and stored as a decimal string. */
export class Counter {
  readonly #client: AnyClient;
  readonly #key: string;

  /** A missing key counts as 0. */
  constructor(client: AnyClient, key: string) {
    this.#client = toEtcdClient(client);
    this.#key = toRecipeName(key);
  }

  /**
   * Adds `amount`, which may be negative, and resolves with the new value. Each call gets a unique value as long as all
   * amounts have the same sign. If the call rejects with an `unreachable` error, the amount may still have been added.
   */
  add(amount = 1, options?: AtomicallyOptions): Promise<number> {
    return atomically(
      this.#client,
      async (memory) => {
        const next = (await this.#read(memory)) + amount;
        if (!Number.isSafeInteger(next)) {
          throw otherError(
            GrpcStatus.OUT_OF_RANGE,
            `cannot update counter ${this.#key}: ${next} is not a safe integer`,
          );
        }
        memory.put(this.#key, String(next));
        return next;
      },
      options,
    );
  }

  /** Reads the current value. */
  get(options?: AtomicallyOptions): Promise<number> {
    return atomically(this.#client, (memory) => this.#read(memory), options);
  }

  async #read(memory: Memory): Promise<number> {
    const text = (await memory.getText(this.#key)) ?? '0';
    if (/^-?\d+$/.test(text)) return Number(text);
    throw otherError(
      GrpcStatus.FAILED_PRECONDITION,
      `${this.#key} is not a counter: its value is ${JSON.stringify(text)}`,
    );
  }
}
