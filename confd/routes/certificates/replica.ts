/**
 * A renderer's copy of its group's records, without I/O. The store only carries the certificates, the account and the limits
 * between renderers: each renderer merges what it reads into what it has, and writes back whatever the store lacks.
 *
 * - Only a record that was written with the key file changes the copy, and never to an earlier state.
 * - A record that the renderer cannot read is never overwritten or deleted.
 */
import { mergeLimitStates } from '../../../model/certificates/limit-state.ts';
import { isPathOf, LIMITS_PATH, type RecordKind, type RecordPath } from '../../../model/certificates/record-keys.ts';
import {
  type GroupRecord,
  isRecordOfKind,
  type RecordContent,
  type RecordContents,
  type StoredCertificate,
} from '../../../model/certificates/records.ts';
import { mergeRegisters, type Register } from '../../../model/certificates/register.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';

export interface StoredRecord {
  readonly record: GroupRecord | InvalidRecord;
  readonly createRevision: number;
  readonly modRevision: number;
}

/** A write that applies only if the key is still at `modRevision`, which is 0 for a missing key. */
export interface ConditionalWrite {
  readonly path: RecordPath;
  /** Undefined deletes the key. */
  readonly content: RecordContent | undefined;
  readonly modRevision: number;
}

export const isReplicated = (path: string): boolean => isPathOf(path, 'imported', 'acme', 'account', 'limits');

function mergeRecords(a: GroupRecord, b: GroupRecord): GroupRecord {
  if (isRecordOfKind(a, 'limits') && isRecordOfKind(b, 'limits'))
    return { path: a.path, content: mergeLimitStates(a.content, b.content) };
  const content = mergeRegisters(a.content as Register<unknown>, b.content as Register<unknown>);
  return { path: a.path, content } as GroupRecord;
}

/** After this time, none of the register's versions is valid. */
const findEnd = ({ current, retired }: Register<unknown>): number =>
  Math.max(current?.rank ?? 0, retired[0]?.rank ?? 0);

/** Merging a record with itself gives its canonical form. */
const serialize = (record: GroupRecord): string => JSON.stringify(mergeRecords(record, record));

export class CertificateReplica {
  readonly #stored = new Map<RecordPath, StoredRecord>();
  readonly #kept = new Map<RecordPath, GroupRecord>();
  /** The kept records that the store lacks, or has in an earlier state. */
  readonly #lagging = new Set<RecordPath>();
  /** Each expired record is deleted only once, because another renderer's clock may disagree. */
  readonly #expired = new Map<RecordPath, { readonly modRevision: number }>();
  readonly #onKeptChange: (path: RecordPath, record: GroupRecord | undefined) => void;

  /** `saved` is what `onKeptChange` has reported in an earlier run. */
  constructor(saved: Iterable<GroupRecord>, onKeptChange: (path: RecordPath, record: GroupRecord | undefined) => void) {
    for (const record of saved) this.#kept.set(record.path, record);
    this.#onKeptChange = onKeptChange;
  }

  /** Replaces what is known about the store. */
  applyList(records: ReadonlyMap<RecordPath, StoredRecord>): void {
    for (const path of new Set([...this.#kept.keys(), ...this.#stored.keys(), ...records.keys()]))
      this.apply(path, records.get(path));
  }

  apply(path: RecordPath, stored: StoredRecord | undefined): void {
    if (stored === undefined) this.#stored.delete(path);
    else this.#stored.set(path, stored);
    const record = stored?.record;
    if (record instanceof InvalidRecord) this.#lagging.delete(path);
    else if (record !== undefined && isReplicated(path)) {
      if (this.#keep(record) === serialize(record)) this.#lagging.delete(path);
      else this.#lagging.add(path);
    } else if (this.#kept.has(path)) this.#lagging.add(path);
  }

  /** Keeps a committed change even if the store loses it before the watch has delivered it. */
  noteCommitted({ path, content }: ConditionalWrite): void {
    if (content !== undefined && isReplicated(path)) this.#keep({ path, content } as GroupRecord);
  }

  read<Kind extends RecordKind>(path: RecordPath<Kind>): RecordContents[Kind] | undefined {
    const record = this.#kept.get(path) ?? this.#stored.get(path)?.record;
    return record instanceof InvalidRecord ? undefined : (record?.content as RecordContents[Kind] | undefined);
  }

  /** What the store has, readable or not. */
  get stored(): ReadonlyMap<RecordPath, StoredRecord> {
    return this.#stored;
  }

  isUnreadable(path: RecordPath): boolean {
    return this.#stored.get(path)?.record instanceof InvalidRecord;
  }

  getRevision(path: RecordPath): number {
    return this.#stored.get(path)?.modRevision ?? 0;
  }

  /** The caller must check that the record is readable. */
  prepare<Kind extends RecordKind>(
    path: RecordPath<Kind>,
    content: RecordContents[Kind] | undefined,
  ): ConditionalWrite {
    return { path, content, modRevision: this.getRevision(path) };
  }

  listCertificates(): Map<RecordPath, StoredCertificate> {
    const certificates = new Map<RecordPath, StoredCertificate>();
    for (const { path, content } of this.#listRegisters())
      if (content.current !== undefined) certificates.set(path, content.current);
    return certificates;
  }

  /**
   * Lets go of the certificates that have expired and that no routed host uses, and of deletions that no longer matter. The
   * local clock may be years ahead, so the records must confirm that the time has passed.
   */
  expire(nowMs: number, isInUse: (path: RecordPath) => boolean): void {
    const pastMs = Math.min(nowMs, this.#findConfirmedTime());
    for (const { path, content } of this.#listRegisters()) {
      if (findEnd(content) >= pastMs || isInUse(path)) this.#expired.delete(path);
      else if (!this.#expired.has(path)) this.#expired.set(path, { modRevision: this.getRevision(path) });
      else if (!this.#stored.has(path)) this.#forget(path);
    }
  }

  /** The earliest expiry that the records do not confirm to have passed. */
  findUnconfirmedExpiry(): number {
    const confirmedMs = this.#findConfirmedTime();
    const ends = this.#listRegisters().map(({ content }) => findEnd(content));
    return Math.min(...ends.filter((endMs) => endMs >= confirmedMs));
  }

  /** The writes that bring the store up to date. */
  listRepairs(): ConditionalWrite[] {
    const writes = [...this.#lagging].filter((path) => !this.#expired.has(path));
    const deletions = [...this.#expired].filter(
      ([path, { modRevision }]) =>
        modRevision > 0 && modRevision === this.getRevision(path) && !this.isUnreadable(path),
    );
    return [
      ...writes.map((path) => this.prepare(path, this.read(path))),
      ...deletions.map(([path]) => this.prepare(path, undefined)),
    ];
  }

  #listRegisters(): GroupRecord<'imported' | 'acme'>[] {
    return [...this.#kept.values()].filter((record) => isRecordOfKind(record, 'imported', 'acme'));
  }

  /** The latest time that a CA has vouched for, in a response to the issuer or as the start of a certificate. */
  #findConfirmedTime(): number {
    const starts = this.#listRegisters().map(({ content }) => content.current?.validFromMs ?? 0);
    return Math.max(this.read(LIMITS_PATH)?.horizonMs ?? 0, ...starts);
  }

  /** Returns the serialized result. */
  #keep(record: GroupRecord): string {
    const before = this.#kept.get(record.path);
    const after = mergeRecords(before ?? record, record);
    const text = serialize(after);
    if (before !== undefined && serialize(before) === text) return text;
    this.#kept.set(record.path, after);
    this.#expired.delete(record.path);
    this.#onKeptChange(record.path, after);
    return text;
  }

  #forget(path: RecordPath): void {
    for (const records of [this.#kept, this.#lagging, this.#expired]) records.delete(path);
    this.#onKeptChange(path, undefined);
  }
}
