/**
 * A migration's progress record. It is a key on the target, written in the same transaction as the changes it
 * describes, so it is always accurate. Every transaction is conditional on the record, which prevents two migrations
 * from writing to the same target.
 */

import type { RequestOp } from '../../../client/index.ts';
import { del, get, put, unchanged } from '../../../client/kv/txn.ts';
import { type ByteString, bytesEqual, fromByteString, toBase64 } from '../../../core/util/bytes.ts';
import { parseObjectOrEmpty } from '../../../model/json.ts';
import { MIGRATION_PREFIX } from '../../../model/prefixes.ts';
import { formatDisplayKey } from '../../changes/change-format.ts';
import { CommandError } from '../../context/context.ts';
import { withRetries } from './retry.ts';
import type { MigrationSide } from './side.ts';

export interface MigrationPosition {
  /** The source's cluster ID and prefix. */
  source: string;
  /** The source revision that the target is synced to, or 0 while the full copy is incomplete. */
  revision: number;
}

export class ProgressRecord {
  readonly #side: MigrationSide;
  readonly #key: ByteString;
  /** Unique per run, so that two runs never write an identical record. */
  readonly #runId = crypto.randomUUID();
  #writeCount = 0;
  #modRevision = 0;
  position: MigrationPosition | undefined;

  private constructor(side: MigrationSide) {
    this.#side = side;
    this.#key = MIGRATION_PREFIX + side.prefix;
  }

  /** Reads the record from the target. `position` is undefined if no migration is in progress. */
  static async read(side: MigrationSide): Promise<ProgressRecord> {
    const record = new ProgressRecord(side);
    const found = (await side.client.range({ key: record.#key }, side.call)).kvs[0];
    if (found !== undefined) {
      record.#modRevision = found.mod_revision;
      const { source, revision } = parseObjectOrEmpty(Buffer.from(found.value).toString());
      if (typeof source !== 'string' || typeof revision !== 'number') {
        throw new CommandError(
          `the progress record ${formatDisplayKey(found.key)} on ${side.name} is damaged; delete it to start over`,
        );
      }
      record.position = { source, revision };
    }
    return record;
  }

  /** Whether `other` contains this run's record, which means that it is the same store as the target. */
  async existsIn(other: MigrationSide): Promise<boolean> {
    const found = (await other.client.range({ key: this.#key }, other.call)).kvs[0];
    return found !== undefined && Buffer.from(found.value).includes(this.#runId);
  }

  /**
   * Runs `ops` and writes the record in one transaction, exactly once. `reason` overrides the migration's default
   * reason.
   */
  async write(position: MigrationPosition, ops: readonly RequestOp[] = [], reason?: string): Promise<void> {
    const value = Buffer.from(JSON.stringify({ ...position, run: this.#runId, written: ++this.#writeCount }));
    await this.#commit([...ops, put({ key: this.#key }, value)], value, reason);
    this.position = position;
  }

  async remove(): Promise<void> {
    const value = Buffer.alloc(0);
    await this.#commit([del({ key: this.#key })], value);
    this.position = undefined;
  }

  /** `value` is the new record, or empty if the record is being deleted. */
  async #commit(success: RequestOp[], value: Uint8Array, reason?: string): Promise<void> {
    const compare = unchanged({ key: this.#key }, this.#modRevision);
    const failure = [get({ key: this.#key })];
    const { client } = this.#side;
    const call = reason === undefined ? this.#side.call : { ...this.#side.call, reason };
    const response = await withRetries(call.signal, () => client.txn({ compare: [compare], success, failure }, call));
    const found = response.responses[0]?.response_range?.kvs[0];
    if (response.succeeded) this.#modRevision = value.length === 0 ? 0 : (response.header?.revision ?? 0);
    // An earlier attempt succeeded, but its response was lost.
    else if (bytesEqual(found?.value ?? new Uint8Array(0), value)) this.#modRevision = found?.mod_revision ?? 0;
    else throw new CommandError(`another migration is writing to ${this.#side.name}; run only one at a time`);
  }
}

export const formatSourceId = (cluster: bigint, { prefix }: MigrationSide): string =>
  `${BigInt.asUintN(64, cluster).toString(16)} ${toBase64(fromByteString(prefix))}`;
