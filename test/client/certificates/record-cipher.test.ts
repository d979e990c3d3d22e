import { expect, it } from 'vitest';
import { RecordCipher } from '../../../client/certificates/record-cipher.ts';
import { SecretKeys } from '../../../client/secrets/secret-keys.ts';
import { type GroupRecord, parseEnvelope } from '../../../model/certificates/records.ts';
import { replaceValue } from '../../../model/certificates/register.ts';
import { containsCiphertext } from '../../../model/config/encrypted-value.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';

const line = SecretKeys.generateKeyLine('k1');
const keys = SecretKeys.parse(line, 'lb.key');
const cipher = new RecordCipher(keys, 'default');
const summary = { names: ['a.test'], validFromMs: 1, validToMs: 2 };
const version = { id: 'v1', rank: 2, pem: 'the private key', ...summary };
const record: GroupRecord = { path: 'imported/a.test', content: replaceValue(undefined, version) };
const text = cipher.encrypt(record);

it('decrypts with any key of the file, and encrypts with the first', () => {
  const rotated = new RecordCipher(SecretKeys.parse(SecretKeys.generateKeyLine('k2') + line, 'lb.key'), 'default');
  expect(rotated.decrypt(record.path, text)).toEqual(record);
  expect(cipher.decrypt(record.path, rotated.encrypt(record))).toBeInstanceOf(InvalidRecord);
  const namesake = new RecordCipher(SecretKeys.parse(SecretKeys.generateKeyLine('k1'), 'other.key'), 'default');
  expect(namesake.decrypt(record.path, text)).toBeInstanceOf(InvalidRecord);
});

it('binds a record to its path and group', () => {
  expect(cipher.decrypt('imported/b.test', text)).toBeInstanceOf(InvalidRecord);
  expect(cipher.decrypt('acme/a.test', text)).toBeInstanceOf(InvalidRecord);
  expect(new RecordCipher(keys, 'internal').decrypt(record.path, text)).toBeInstanceOf(InvalidRecord);
});

it.each([
  { summary: { ...summary, validToMs: 3 } },
  { summary: { ...summary, names: ['b.test'] } },
  { summary: undefined },
  { data: '' },
  { data: parseEnvelope(text)!.data.slice(4) },
  { format: 2 },
])('rejects a modified record (%#)', (change) => {
  expect(cipher.decrypt(record.path, JSON.stringify({ ...JSON.parse(text), ...change }))).toBeInstanceOf(InvalidRecord);
});

it('stores only the summary in the clear', () => {
  const { data, ...rest } = JSON.parse(text) as { data: string };
  expect(rest).toEqual({ format: 1, key: 'k1', summary });
  const visible = text + Buffer.from(data, 'base64url').toString('latin1');
  for (const secret of [version.pem, line.slice(3, -1)]) expect(visible).not.toContain(secret);
  expect(cipher.encrypt(record)).not.toBe(text);
});

it('is opaque to whatever decrypts configuration values', () => {
  const odd = { ...version, names: [keys.encrypt('secret')] };
  for (const stored of [text, cipher.encrypt({ path: 'imported/a.test', content: replaceValue(undefined, odd) })])
    expect([containsCiphertext(stored), keys.decrypt(stored)]).toEqual([false, stored]);
  expect(() => keys.decrypt(`sealed(k1.${parseEnvelope(text)!.data})`)).toThrow('cannot decrypt');
});
