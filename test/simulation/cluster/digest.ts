/** Non-cryptographic hashes and string encodings for comparing large values. */

import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { RosterError } from '../../../core/errors.ts';
import { isAuthorsRow } from '../../../core/mvcc/authors.ts';
import type { Bucket } from '../../../core/mvcc/backend.ts';

/** A running two-lane FNV-1a hash. Identical runs produce identical hashes. */
export class Digest {
  #laneA = 0x811c9dc5;
  #laneB = 0x1234567;

  number(value: number): this {
    this.#laneA = Math.imul(this.#laneA ^ (value | 0), 0x01000193);
    this.#laneB = Math.imul(this.#laneB ^ ((value / 2 ** 20) | 0) ^ this.#laneA, 0x01000193) + 1;
    return this;
  }

  text(value: string): this {
    for (let i = 0; i < value.length; i++) this.number(value.charCodeAt(i));
    return this.number(value.length);
  }

  bytes(value: Uint8Array): this {
    for (const byte of value) this.number(byte);
    return this.number(value.length);
  }

  get value(): string {
    const hex = (lane: number) => (lane >>> 0).toString(16).padStart(8, '0');
    return hex(this.#laneA) + hex(this.#laneB);
  }
}

/**
 * Serializes to JSON, with byte arrays as strings and bigints as "123n". Uses a custom serializer because it runs for
 * every entry.
 */
function toJson(value: unknown): string | undefined {
  switch (typeof value) {
    case 'string':
      return JSON.stringify(value);
    case 'number':
    case 'boolean':
      return `${value}`;
    case 'bigint':
      return `"${value}n"`;
    case 'object':
      break;
    default:
      return undefined;
  }
  if (value === null) return 'null';
  if (value instanceof Uint8Array) return JSON.stringify(Buffer.from(value).toString('latin1'));
  if (Array.isArray(value)) return `[${value.map((item) => toJson(item) ?? 'null').join()}]`;
  let text = '';
  for (const name in value) {
    const inner = toJson((value as Record<string, unknown>)[name]);
    if (inner !== undefined) text += `${text === '' ? '' : ','}"${name}":${inner}`;
  }
  return `{${text}}`;
}

/** Serializes a result from the state machine or its model so that equal results produce equal strings. */
export function formatResult(result: object | undefined): string {
  if (result === undefined) return '';
  if (result instanceof RosterError) return `{"refused":"${result.code}"}`;
  return toJson(result)!;
}

/** Hashes the readable state. The hash is identical on all members that have applied the same entries. */
export function computeStateDigest({ store, lessor, backend }: StateMachine): string {
  const digest = new Digest().number(store.revision).number(store.compactRevision);
  const all = store.range('\0', '\0');
  if (typeof all === 'string') throw new Error('the latest revision can always be read');
  for (const kv of all.kvs) digest.text(`${formatResult(kv)} ${formatAuthor(store, kv.mod_revision)}`);
  for (const id of lessor.list().sort((a, b) => (a < b ? -1 : 1))) {
    const lease = lessor.timeToLive(id);
    digest.text(`${id} ${lease?.ttlSeconds} ${lease?.keys().sort().join()}`);
  }
  backend.scan('auth', '', undefined, (key, row) => {
    digest.text(key).bytes(row);
    return true;
  });
  return digest.value;
}

/** Formats the author, time and reason of the change at `revision`. */
export function formatAuthor({ authors }: StateMachine['store'], revision: number): string {
  return toJson(authors.find(revision)) ?? '';
}

const HASHED_BUCKETS: readonly Bucket[] = ['key', 'lease', 'members', 'members_removed', 'cluster'];

/**
 * Hashes all rows, including history. The hash is identical on all members that have applied the same entries and
 * finished compacting.
 */
export function computeRowsDigest({ backend, store }: StateMachine): string {
  const digest = new Digest();
  store.authors.flush();
  backend.scan('meta', '', undefined, (key, row) => {
    if (isAuthorsRow(key)) digest.text(key).bytes(row);
    return true;
  });
  for (const bucket of HASHED_BUCKETS) {
    backend.scan(bucket, '', undefined, (key, row) => {
      digest.text(key).bytes(row);
      return true;
    });
  }
  return digest.value;
}
