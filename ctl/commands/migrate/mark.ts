/**
 * A migration's progress record. It is a key on the target, written in the same transaction as the changes it
 * describes, so it is always accurate. Every transaction is conditional on the record, which prevents two migrations
 * from writing to the same target.
 */

import type { RequestOp } from '../../../client/index.ts';
import { del, get, put, unchanged } from '../../../client/kv/txn.ts';
import { type ByteString, bytesEqual, fromByteString, toBase64 } from '../../../core/util/bytes.ts';
import { objectOf } from '../../../model/json.ts';
import { MIGRATION_PREFIX } from '../../../model/prefixes.ts';
import { shownKey } from '../../changes/change-text.ts';
import { CommandError } from '../../context/context.ts';
import { patiently } from './retry.ts';
import type { Side } from './side.ts';

export interface Standing {
  /** The source's cluster ID and prefix. */
  source: string;
  /** The source revision that the target is synced to, or 0 while the full copy is incomplete. */
  revision: number;
}

export class Mark {
  readonly #side: Side;
  readonly #key: ByteString;
  /** Unique per run, so that two runs never write an identical record. */
  readonly #run = crypto.randomUUID();
  #written = 0;
  #modRevision = 0;
  standing: Standing | undefined;

  private constructor(side: Side) {
    this.#side = side;
    this.#key = MIGRATION_PREFIX + side.prefix;
  }

  /** Reads the record from the target. `position` is undefined if no migration is in progress. */
  static async read(side: Side): Promise<Mark> {
    const mark = new Mark(side);
    const found = (await side.client.range({ key: mark.#key }, side.call)).kvs[0];
    if (found !== undefined) {
      mark.#modRevision = found.mod_revision;
      const { source, revision } = objectOf(Buffer.from(found.value).toString());
      if (typeof source !== 'string' || typeof revision !== 'number') {
        throw new CommandError(
          `the progress record ${shownKey(found.key)} on ${side.name} is damaged; delete it to start over`,
        );
      }
      mark.standing = { source, revision };
    }
    return mark;
  }

  /** Whether `other` contains this run's record, which means that it is the same store as the target. */
  async isIn(other: Side): Promise<boolean> {
    const found = (await other.client.range({ key: this.#key }, other.call)).kvs[0];
    return found !== undefined && Buffer.from(found.value).includes(this.#run);
  }

  /**
   * Runs `ops` and writes the record in one transaction, exactly once. `reason` overrides the migration's default
   * reason.
   */
  async write(standing: Standing, ops: readonly RequestOp[] = [], reason?: string): Promise<void> {
    const value = Buffer.from(JSON.stringify({ ...standing, run: this.#run, written: ++this.#written }));
    await this.#commit([...ops, put({ key: this.#key }, value)], value, reason);
    this.standing = standing;
  }

  async remove(): Promise<void> {
    const value = Buffer.alloc(0);
    await this.#commit([del({ key: this.#key })], value);
    this.standing = undefined;
  }

  /** `value` is the new record, or empty if the record is being deleted. */
  async #commit(success: RequestOp[], value: Uint8Array, reason?: string): Promise<void> {
    const compare = unchanged({ key: this.#key }, this.#modRevision);
    const failure = [get({ key: this.#key })];
    const { client } = this.#side;
    const call = reason === undefined ? this.#side.call : { ...this.#side.call, reason };
    const answer = await patiently(call.signal, () => client.txn({ compare: [compare], success, failure }, call));
    const found = answer.responses[0]?.response_range?.kvs[0];
    if (answer.succeeded) this.#modRevision = value.length === 0 ? 0 : (answer.header?.revision ?? 0);
    // An earlier attempt succeeded, but its response was lost.
    else if (bytesEqual(found?.value ?? new Uint8Array(0), value)) this.#modRevision = found?.mod_revision ?? 0;
    else throw new CommandError(`another migration is writing to ${this.#side.name}; run only one at a time`);
  }
}

export const sourceName = (cluster: bigint, { prefix }: Side): string =>
  `${BigInt.asUintN(64, cluster).toString(16)} ${toBase64(fromByteString(prefix))}`;
