import { describe, expect, it } from 'vitest';
import { CertificateReplica } from '../../../../confd/routes/certificates/replica.ts';
import { LIMITS_PATH } from '../../../../model/certificates/record-keys.ts';
import type { GroupRecord } from '../../../../model/certificates/records.ts';
import { replaceValue } from '../../../../model/certificates/register.ts';
import { InvalidRecord } from '../../../../model/invalid-record.ts';

const PATH = 'imported/a.example.com';
const END_MS = 2_000;
const LATER_MS = END_MS + 1;
const DELETION = { path: PATH, content: undefined, modRevision: 1 };

const createRegister = (validFromMs: number, validToMs: number) =>
  replaceValue(undefined, { id: 'v1', rank: validToMs, validFromMs, validToMs, names: [], pem: '' });
const confirm = (horizonMs: number): GroupRecord => ({ path: LIMITS_PATH, content: { fullAtMs: {}, horizonMs } });
const toStored = (record: GroupRecord | InvalidRecord, modRevision = 1) => ({ record, createRevision: 1, modRevision });
const isNeverInUse = () => false;

const CERTIFICATE: GroupRecord = { path: PATH, content: createRegister(1_000, END_MS) };

function createReplica(...records: GroupRecord[]): CertificateReplica {
  const replica = new CertificateReplica([], () => {});
  for (const record of records) replica.apply(record.path, toStored(record));
  return replica;
}

describe('CertificateReplica.expire', () => {
  it.each([
    { name: "the CA's time", evidence: confirm(LATER_MS) },
    {
      name: 'a later certificate',
      evidence: { path: 'imported/b', content: createRegister(LATER_MS, 9_000) } as const,
    },
  ])('deletes and then forgets a certificate whose expiry $name confirms', ({ evidence }) => {
    const replica = createReplica(CERTIFICATE, evidence);
    replica.expire(LATER_MS, isNeverInUse);
    expect(replica.listRepairs()).toEqual([DELETION]);
    replica.apply(PATH, undefined);
    replica.expire(LATER_MS, isNeverInUse);
    expect(replica.read(PATH)).toBeUndefined();
    expect(replica.listRepairs()).toEqual([]);
  });

  it.each([
    { name: 'only the local clock says that it has expired', nowMs: 9_000, confirmedMs: END_MS, isInUse: false },
    { name: 'the local clock says that it is valid', nowMs: END_MS, confirmedMs: 9_000, isInUse: false },
    { name: 'it is in use', nowMs: 9_000, confirmedMs: 9_000, isInUse: true },
  ])('keeps a certificate if $name', ({ nowMs, confirmedMs, isInUse }) => {
    const replica = createReplica(CERTIFICATE, confirm(confirmedMs));
    replica.expire(nowMs, () => isInUse);
    expect(replica.listRepairs()).toEqual([]);
  });

  it('keeps a deletion for as long as the deleted certificate is valid', () => {
    const deleted: GroupRecord = { path: PATH, content: replaceValue(createRegister(1_000, END_MS)) };
    const replica = createReplica(deleted, confirm(LATER_MS));
    replica.expire(END_MS, isNeverInUse);
    expect(replica.listRepairs()).toEqual([]);
    replica.expire(LATER_MS, isNeverInUse);
    expect(replica.listRepairs()).toEqual([DELETION]);
  });

  it('does not delete again what another renderer has written back', () => {
    const replica = createReplica(CERTIFICATE, confirm(LATER_MS));
    replica.expire(LATER_MS, isNeverInUse);
    replica.apply(PATH, toStored(CERTIFICATE, 2));
    replica.expire(LATER_MS, isNeverInUse);
    expect(replica.listRepairs()).toEqual([]);
  });

  it('does not delete a record that it cannot read', () => {
    const replica = createReplica(CERTIFICATE, confirm(LATER_MS));
    replica.apply(PATH, toStored(new InvalidRecord('the key is wrong'), 2));
    replica.expire(LATER_MS, isNeverInUse);
    expect(replica.listRepairs()).toEqual([]);
  });
});
