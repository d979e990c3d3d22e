import { beforeEach, describe, expect, it } from 'vitest';
import { RosterError } from '../../../../core/errors.ts';
import {
  AUTHOR_BYTES_MAX,
  AUTHOR_HEADER,
  AuthorKind,
  type AuthorsResponse,
  type ChangesResponse,
  REASON_BYTES_MAX,
  REASON_HEADER,
  type RevisionAtResponse,
} from '../../../../core/wire/history.ts';
import type { Admission, CallContext } from '../../../../lib/grpc/call/service.ts';
import { parseAttribution } from '../../../../server/api/rpc/attribution.ts';
import { deleteRequest, put, putRequest, txnRequest } from '../../../core/apply/harness.ts';
import { RpcHarness } from './harness.ts';

const { UNKNOWN, CLAIMED, LEASE } = AuthorKind.values;
const KV_SERVICE = '/etcdserverpb.KV';
const HISTORY_SERVICE = '/roster.History';

let harness: RpcHarness;
beforeEach(() => {
  harness = new RpcHarness();
  harness.node.propose({ cluster_version: { version: '3.7.0', release: '0.2.0' } }, () => {});
  harness.settle();
});

/** Builds the author metadata that a client would send. */
const authorMetadata = (name: string, reason = '') => ({
  [AUTHOR_HEADER]: encodeURIComponent(name),
  ...(reason !== '' && { [REASON_HEADER]: encodeURIComponent(reason) }),
});
const fetchChanges = (request: object) => harness.ok<ChangesResponse>(`${HISTORY_SERVICE}/Changes`, request);
/** Formats each change as its key, revision and author name. */
const listChanges = (request: object) =>
  fetchChanges(request).changes.map(({ key, revision, author }) => `${key}@${revision} ${author!.name}`);

describe('the author of a change', () => {
  it("includes the leader's timestamp, the client's claimed name and the reason", () => {
    harness.call(`${KV_SERVICE}/Put`, putRequest('a'), authorMetadata('Zoë@büro', 'höhere Grenze 😀'));
    const [change] = fetchChanges({ key: 'a' }).changes;
    expect(change).toEqual({
      type: 0,
      key: 'a',
      revision: 2,
      create_revision: 2,
      author: { time_ms: harness.nowMs, name: 'Zoë@büro', kind: CLAIMED, reason: 'höhere Grenze 😀', automated: false },
    });
  });

  it('is unknown without a name, but still has a timestamp', () => {
    harness.call(`${KV_SERVICE}/Put`, putRequest('a'));
    const { authors } = harness.ok<AuthorsResponse>(`${HISTORY_SERVICE}/Authors`, {
      changes: [{ key: 'a', revision: 0 }],
    });
    expect(authors).toEqual([{ time_ms: harness.nowMs, name: '', kind: UNKNOWN, reason: '', automated: false }]);
  });

  it('is the same for all keys in a transaction', () => {
    harness.call(`${KV_SERVICE}/Txn`, txnRequest({ success: [put('a'), put('b'), put('c')] }), authorMetadata('ann'));
    expect(listChanges({ key: 'a', range_end: 'z' })).toEqual(['c@2 ann', 'b@2 ann', 'a@2 ann']);
  });

  it('is the lease when a lease expiry deletes the key', () => {
    harness.call('/etcdserverpb.Lease/LeaseGrant', { ID: 5n, TTL: 2n }, authorMetadata('ann'));
    harness.call(`${KV_SERVICE}/Put`, putRequest('a', 'v', { lease: 5n }), authorMetadata('ann'));
    harness.tick(100);
    const [deletion, creation] = fetchChanges({ key: 'a' }).changes;
    expect(deletion).toMatchObject({ type: 1, create_revision: 0, author: { kind: LEASE, name: '' } });
    expect(creation).toMatchObject({ type: 0, author: { kind: CLAIMED, name: 'ann' } });
  });

  it('is unknown for a mismatched key and revision', () => {
    harness.call(`${KV_SERVICE}/Put`, putRequest('a'), authorMetadata('ann'));
    harness.call(`${KV_SERVICE}/Put`, putRequest('b'), authorMetadata('bob'));
    const request = {
      changes: [
        { key: 'a', revision: 2 },
        { key: 'a', revision: 3 },
        { key: 'b', revision: 0 },
        { key: 'c', revision: 0 },
      ],
    };
    const { authors } = harness.ok<AuthorsResponse>(`${HISTORY_SERVICE}/Authors`, request);
    expect(authors.map(({ name }) => name)).toEqual(['ann', '', 'bob', '']);
  });

  it('is not recorded until the members have agreed on a version', () => {
    harness.node.propose({ cluster_version: { version: '3.7.0', release: '' } }, () => {});
    harness.settle();
    harness.call(`${KV_SERVICE}/Put`, putRequest('a'), authorMetadata('ann'));
    expect(fetchChanges({ key: 'a' }).changes[0]!.author).toEqual({
      time_ms: 0,
      name: '',
      kind: UNKNOWN,
      reason: '',
      automated: false,
    });
  });

  it.each([
    [AUTHOR_HEADER, 'n'.repeat(AUTHOR_BYTES_MAX + 1), /is too long: 129 bytes \(limit 128\)/],
    [REASON_HEADER, 'é'.repeat(REASON_BYTES_MAX / 2 + 1), /is too long: 514 bytes \(limit 512\)/],
    [REASON_HEADER, 'two\nlines', /line break/],
  ])('is rejected with an invalid %s', (header, text, message) => {
    const result = harness.call(`${KV_SERVICE}/Put`, putRequest('a'), { [header]: encodeURIComponent(text) });
    expect(result).toBeInstanceOf(RosterError);
    expect((result as RosterError).message).toMatch(message);
    expect(fetchChanges({ key: 'a' }).changes).toEqual([]);
  });

  it('must be valid UTF-8, but may contain a literal percent sign', () => {
    expect(harness.code(`${KV_SERVICE}/Put`, putRequest('a'), { [AUTHOR_HEADER]: '%ff' })).toBe('Other');
    expect(harness.code(`${KV_SERVICE}/Put`, putRequest('a'), { [REASON_HEADER]: '50% more' })).toBe('ok');
    expect(fetchChanges({ key: 'a' }).changes[0]!.author!.reason).toBe('50% more');
  });
});

describe('client-supplied author metadata', () => {
  const readSignature = (metadata: Record<string, string>, overrides: Partial<CallContext> = {}) =>
    parseAttribution({
      metadata: (name) => metadata[name],
      remote: '',
      cancelled: false,
      onCancel: () => {},
      ...overrides,
    });

  it('is overridden by the certificate name', () => {
    const commonName = 'deploy';
    expect(readSignature(authorMetadata('ann', 'why'), { commonName })).toEqual({
      name: 'deploy',
      verified: true,
      reason: 'why',
      automated: false,
    });
    expect(readSignature({}, { commonName })).toEqual({ name: 'deploy', verified: true, reason: '', automated: false });
  });

  it('contributes only the reason once the client is authenticated', () => {
    const admission = {} as Admission;
    expect(readSignature(authorMetadata('ann', 'why'), { admission })).toEqual({
      name: '',
      verified: false,
      reason: 'why',
      automated: false,
    });
    expect(readSignature(authorMetadata('ann'), { admission })).toBeUndefined();
  });

  it('still marks an agent as automated after a login or with a certificate', () => {
    expect(readSignature(authorMetadata('registrator@app-1'), { admission: {} as Admission })).toMatchObject({
      name: '',
      automated: true,
    });
    expect(readSignature(authorMetadata('confd@lb-1'), { commonName: 'fleet' })).toMatchObject({
      name: 'fleet',
      automated: true,
    });
    expect(readSignature(authorMetadata('ann'), { commonName: 'registrator@corp' })).toMatchObject({
      automated: false,
    });
  });

  it('may be empty', () => {
    expect(readSignature({})).toBeUndefined();
    expect(readSignature({ [AUTHOR_HEADER]: ' ', [REASON_HEADER]: '' })).toBeUndefined();
  });
});

describe('the change list', () => {
  beforeEach(() => {
    harness.call(`${KV_SERVICE}/Put`, putRequest('a'), authorMetadata('ann'));
    harness.call(`${KV_SERVICE}/Put`, putRequest('b'), authorMetadata('bob'));
    harness.call(`${KV_SERVICE}/Put`, putRequest('a'), authorMetadata('cid'));
    harness.call(`${KV_SERVICE}/DeleteRange`, deleteRequest('b'), authorMetadata('dan'));
    harness.call(`${KV_SERVICE}/Put`, putRequest('b'), authorMetadata('eve'));
  });

  it('is ordered newest first', () => {
    expect(listChanges({ key: 'a', range_end: 'z' })).toEqual(['b@6 eve', 'b@5 dan', 'a@4 cid', 'b@3 bob', 'a@2 ann']);
    expect(listChanges({ key: 'b' })).toEqual(['b@6 eve', 'b@5 dan', 'b@3 bob']);
    expect(listChanges({ key: '\0', range_end: '\0', min_revision: 4 })).toEqual(['b@6 eve', 'b@5 dan', 'a@4 cid']);
  });

  it('is paginated, even within a revision', () => {
    harness.call(`${KV_SERVICE}/Txn`, txnRequest({ success: [put('x'), put('y')] }), authorMetadata('fay'));
    const pages: string[][] = [];
    let cursor = '';
    do {
      const request = { key: 'a', range_end: 'z', limit: 3, cursor };
      pages.push(listChanges(request));
      cursor = fetchChanges(request).next;
    } while (cursor !== '');
    expect(pages).toEqual([['y@7 fay', 'x@7 fay', 'b@6 eve'], ['b@5 dan', 'a@4 cid', 'b@3 bob'], ['a@2 ann']]);
  });

  it('keeps the last change to each live key after a compaction', () => {
    harness.call(`${KV_SERVICE}/Compact`, { revision: 6, physical: true });
    harness.tick(10);
    expect(listChanges({ key: 'a', range_end: 'z' })).toEqual(['b@6 eve', 'a@4 cid']);
    expect(harness.context.machine.store.authors.find(3)).toBeUndefined();
  });
});

describe('the revision at a given time', () => {
  const findRevisionAt = (time_ms: number) =>
    harness.ok<RevisionAtResponse>(`${HISTORY_SERVICE}/RevisionAt`, { time_ms });

  it('is the last revision written at or before that time', () => {
    const times: number[] = [];
    for (let i = 0; i < 500; i++) {
      harness.tick();
      harness.call(`${KV_SERVICE}/Put`, putRequest('a'));
      times.push(harness.nowMs);
    }
    for (const i of [0, 1, 126, 127, 128, 300, 499]) {
      expect(findRevisionAt(times[i]!)).toMatchObject({ revision: i + 2, time_ms: times[i] });
      expect(findRevisionAt(times[i]! + 99).revision).toBe(i + 2);
    }
    expect(findRevisionAt(times[0]! - 1)).toMatchObject({ revision: 0, time_ms: 0, first_time_ms: times[0] });
    harness.call(`${KV_SERVICE}/Compact`, { revision: 300, physical: true });
    harness.tick(10);
    expect(findRevisionAt(times[297]!)).toMatchObject({ revision: 0, first_time_ms: times[298] });
    expect(findRevisionAt(times[298]!).revision).toBe(300);
  });

  it('is unknown within a gap that has no timestamps', () => {
    const setClusterVersion = (release: string) => {
      harness.node.propose({ cluster_version: { version: '3.7.0', release } }, () => {});
      harness.settle();
    };
    harness.call(`${KV_SERVICE}/Put`, putRequest('a'));
    const before = harness.nowMs;
    harness.tick();
    setClusterVersion('');
    harness.call(`${KV_SERVICE}/Put`, putRequest('a'));
    harness.tick();
    expect(findRevisionAt(harness.nowMs).revision).toBe(0);
    setClusterVersion('0.2.0');
    harness.call(`${KV_SERVICE}/Put`, putRequest('a'));
    expect(findRevisionAt(harness.nowMs)).toMatchObject({ revision: 4, time_ms: harness.nowMs, first_time_ms: before });
    expect(findRevisionAt(before).revision).toBe(0);
  });
});
