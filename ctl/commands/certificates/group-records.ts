/** Reads and writes the encrypted records of one certificate group. */
import { RecordCipher } from '../../../client/certificates/record-cipher.ts';
import { isDenial } from '../../../client/kv/denial.ts';
import { decodeText, encodeValue, prefixRange } from '../../../client/kv/key.ts';
import { readAll } from '../../../client/kv/pages.ts';
import { del, get, getKeyValueAt, put, unchanged } from '../../../client/kv/txn.ts';
import { readSecretKeys } from '../../../client/secrets/key-file.ts';
import { byteStringToUtf8 } from '../../../core/util/bytes.ts';
import { shell } from '../../../core/util/shell-words.ts';
import type { KeyValue } from '../../../core/wire/messages.ts';
import {
  DEFAULT_GROUP,
  formatGroupPrefix,
  isPathOf,
  parseRecordKey,
  type RecordPath,
} from '../../../model/certificates/record-keys.ts';
import { type GroupRecord, isRecordOfKind, type StoredCertificate } from '../../../model/certificates/records.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { formatQuantity, quote } from '../services/format.ts';

/** Limit on the attempts to write a record that others keep changing. */
export const WRITE_ATTEMPTS_MAX = 5;

export interface GroupFlags {
  readonly group?: string;
  readonly secretKeyFile?: string;
}

export interface StoredGroupRecord {
  /** Relative to the group's prefix. May contain any character. */
  readonly path: string;
  readonly pair: KeyValue;
  readonly record: GroupRecord | InvalidRecord;
}

/** Returns the record to write, `remove`, or undefined to leave the key as it is. */
type Edit = (stored: StoredGroupRecord | undefined) => GroupRecord | 'remove' | undefined;

export const formatGroupFlag = (group: string): string => (group === DEFAULT_GROUP ? '' : ` --group ${group}`);

export class GroupRecords {
  readonly group: string;
  /** The name of the key that encrypts. */
  readonly keyName: string;
  readonly #context: Context;
  readonly #keyFile: string;
  readonly #cipher: RecordCipher;
  readonly #prefix: string;

  private constructor(context: Context, group: string, key: { file: string; name: string; cipher: RecordCipher }) {
    this.group = group;
    this.keyName = key.name;
    this.#context = context;
    this.#keyFile = key.file;
    this.#cipher = key.cipher;
    this.#prefix = formatGroupPrefix(group);
  }

  static async open(
    context: Context,
    { group = DEFAULT_GROUP, secretKeyFile: file }: GroupFlags,
  ): Promise<GroupRecords> {
    if (file === undefined) {
      const error = new CommandError('--secret-key-file is required', Exit.BAD_ARGUMENTS);
      error.hint = "pass the key file of the group's load balancers";
      throw error;
    }
    const keys = await readSecretKeys(file);
    const [name] = keys.names;
    if (name === undefined)
      throw new CommandError(`${file} has no encryption key; add one with "rosterctl config encrypt --new-key NAME"`);
    return new GroupRecords(context, group, { file, name, cipher: new RecordCipher(keys, group) });
  }

  async list(): Promise<StoredGroupRecord[]> {
    const { client, call } = this.#context;
    const { kvs } = await readAll(client, prefixRange(this.#prefix), call).catch(this.#explainDenial);
    return kvs.map((pair) => this.#decrypt(pair));
  }

  /** Rejects if the key file is not the group's, because its load balancers would ignore what it encrypts. */
  async listWithMatchingKey(): Promise<StoredGroupRecord[]> {
    const all = await this.list();
    const unreadable = all.filter(
      ({ path, record }) => record instanceof InvalidRecord && isPathOf(path, 'imported', 'acme', 'account'),
    );
    if (unreadable.length > 0) throw this.createUnreadableError(unreadable);
    return all;
  }

  createUnreadableError(unreadable: readonly StoredGroupRecord[]): CommandError {
    const count = formatQuantity(unreadable.length, 'record');
    const [{ path, record }] = unreadable as [StoredGroupRecord];
    const example = record instanceof InvalidRecord ? `\n  ${quote(path)}: ${record.reason}` : '';
    const error = new CommandError(`${this.#keyFile} cannot decrypt ${count} of group ${this.group}${example}`);
    error.hint =
      "check --secret-key-file and --group; if the group's key is lost, run:\n" +
      shell`  rosterctl certificate delete --unreadable --secret-key-file ${this.#keyFile}` +
      formatGroupFlag(this.group);
    return error;
  }

  /**
   * Applies `edit` with compare-and-swap, and again to the latest record after a conflict.
   * `target` is a path if the key is not known to exist. Returns whether the key was changed.
   */
  async update(target: RecordPath | StoredGroupRecord, edit: Edit): Promise<boolean> {
    const { client, call } = this.#context;
    const isNew = typeof target === 'string';
    const key = isNew ? this.#prefix + target : { key: target.pair.key };
    let stored = isNew ? undefined : target;
    for (let attempt = 0; attempt < WRITE_ATTEMPTS_MAX; attempt++) {
      const next = edit(stored);
      if (next === undefined) return false;
      const write =
        next === 'remove' ? del(key) : put(key, encodeValue(this.#cipher.encrypt(next)), stored?.pair.lease);
      const request = {
        compare: [unchanged(key, stored?.pair.mod_revision ?? 0)],
        success: [write],
        failure: [get(key)],
      };
      const response = await client.txn(request, call).catch(this.#explainDenial);
      if (response.succeeded) return true;
      const latest = getKeyValueAt(response, 0);
      stored = latest && this.#decrypt(latest);
    }
    throw new CommandError(`record ${quote(isNew ? target : target.path)} keeps changing; run the command again`);
  }

  /** Changes nothing. Call this before asking a CA for something that cannot be undone. */
  async assertWritable(path: RecordPath): Promise<void> {
    const { client, call } = this.#context;
    const key = this.#prefix + path;
    // The store checks the permissions for both branches.
    await client.txn({ compare: [], success: [], failure: [del(key)] }, call).catch(this.#explainDenial);
  }

  /** Throws instead of letting a caller overwrite a record that it cannot read. */
  requireReadable(stored: StoredGroupRecord | undefined): GroupRecord | undefined {
    if (stored === undefined) return undefined;
    if (stored.record instanceof InvalidRecord) throw this.createUnreadableError([stored]);
    return stored.record;
  }

  #decrypt(pair: KeyValue): StoredGroupRecord {
    const key = byteStringToUtf8(pair.key);
    const path = parseRecordKey(key)?.path;
    const record =
      path === undefined
        ? new InvalidRecord('the record is of an unknown kind')
        : this.#cipher.decrypt(path, decodeText(pair.value));
    return { path: key.slice(this.#prefix.length), pair, record };
  }

  readonly #explainDenial = (cause: unknown): never => {
    if (!isDenial(cause)) throw cause;
    const error = new CommandError(`permission denied: the user needs readwrite on ${this.#prefix}`);
    error.hint = 'use root, or a user with the load-balancer preset';
    throw error;
  };
}

/** Returns the certificate in a record, unless it has been deleted. */
export function findCertificate({ record }: StoredGroupRecord): StoredCertificate | undefined {
  if (record instanceof InvalidRecord || !isRecordOfKind(record, 'imported', 'acme')) return undefined;
  return record.content.current;
}
