/**
 * Encrypts and authenticates the records of a certificate group. The key is derived for this purpose alone, so nothing
 * that decrypts `sealed(...)` values can read a record, and a record is valid only under its own store key.
 */
import { formatGroupPrefix, type RecordPath } from '../../model/certificates/record-keys.ts';
import {
  type CertificateSummary,
  formatEnvelope,
  type GroupRecord,
  isRecordOfKind,
  parseEnvelope,
} from '../../model/certificates/records.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { decryptData, encryptData } from '../secrets/aes-gcm.ts';
import type { SecretKeys } from '../secrets/secret-keys.ts';

const PURPOSE = 'roster certificate records 1';

export class RecordCipher {
  readonly #prefix: string;
  /** The first one encrypts. */
  readonly #keys: ReadonlyMap<string, Uint8Array>;

  constructor(keys: SecretKeys, group: string) {
    this.#prefix = formatGroupPrefix(group);
    this.#keys = keys.derive(PURPOSE);
  }

  /** Returns ASCII text. Throws if the key file has only a Spring password. */
  encrypt(record: GroupRecord): string {
    const [first] = this.#keys;
    if (first === undefined)
      throw new Error('the key file has no encryption key; add one with "rosterctl config encrypt --new-key NAME"');
    const [key, secret] = first;
    const summary = summarize(record);
    const data = encryptData(secret, JSON.stringify(record.content), this.#bind(record.path, summary));
    return formatEnvelope({ key, summary, data });
  }

  decrypt(path: RecordPath, text: string): GroupRecord | InvalidRecord {
    const envelope = parseEnvelope(text);
    if (envelope === undefined) return new InvalidRecord('the record has an unknown format');
    const secret = this.#keys.get(envelope.key);
    if (secret === undefined)
      return new InvalidRecord('the record is encrypted with a key that is not in the key file');
    const plain = decryptData(secret, envelope.data, this.#bind(path, envelope.summary));
    if (plain === undefined) return new InvalidRecord('the key is wrong, or the record was modified');
    return { path, content: JSON.parse(plain) };
  }

  #bind(path: RecordPath, summary: CertificateSummary | undefined): string {
    return JSON.stringify([this.#prefix + path, summary]);
  }
}

function summarize(record: GroupRecord): CertificateSummary | undefined {
  const certificate = isRecordOfKind(record, 'imported', 'acme') ? record.content.current : undefined;
  if (certificate === undefined) return undefined;
  const { names, validFromMs, validToMs } = certificate;
  // A name that is not a host name could look like an encrypted value.
  return { names: names.filter((name) => /^[\w*.-]+$/.test(name)), validFromMs, validToMs };
}
