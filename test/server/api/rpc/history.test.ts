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
import { signatureOf } from '../../../../server/api/rpc/author.ts';
import { deleteRequest, put, putRequest, txnRequest } from '../../../core/apply/harness.ts';
import { Rig } from './rig.ts';

const { UNKNOWN, CLAIMED, LEASE } = AuthorKind.values;
const KV = '/etcdserverpb.KV';
const HISTORY = '/roster.History';

let rig: Rig;
beforeEach(() => {
  rig = new Rig();
  rig.node.propose({ cluster_version: { version: '3.7.0', release: '0.2.0' } }, () => {});
  rig.settle();
});

/** Builds the author metadata that a client would send. */
const as = (name: string, reason = '') => ({
  [AUTHOR_HEADER]: encodeURIComponent(name),
  ...(reason !== '' && { [REASON_HEADER]: encodeURIComponent(reason) }),
});
const changes = (request: object) => rig.ok<ChangesResponse>(`${HISTORY}/Changes`, request);
/** Formats each change as its key, revision and author name. */
const listed = (request: object) =>
  changes(request).changes.map(({ key, revision, author }) => `${key}@${revision} ${author!.name}`);

describe('the author of a change', () => {
  it("includes the leader's timestamp, the client's claimed name and the reason", () => {
    rig.call(`${KV}/Put`, putRequest('a'), as('Zoë@büro', 'höhere Grenze 😀'));
    const [change] = changes({ key: 'a' }).changes;
    expect(change).toEqual({
      type: 0,
      key: 'a',
      revision: 2,
      create_revision: 2,
      author: { time_ms: rig.ms, name: 'Zoë@büro', kind: CLAIMED, reason: 'höhere Grenze 😀', automated: false },
    });
  });

  it('is unknown without a name, but still has a timestamp', () => {
    rig.call(`${KV}/Put`, putRequest('a'));
    const { authors } = rig.ok<AuthorsResponse>(`${HISTORY}/Authors`, { changes: [{ key: 'a', revision: 0 }] });
    expect(authors).toEqual([{ time_ms: rig.ms, name: '', kind: UNKNOWN, reason: '', automated: false }]);
  });

  it('is the same for all keys in a transaction', () => {
    rig.call(`${KV}/Txn`, txnRequest({ success: [put('a'), put('b'), put('c')] }), as('ann'));
    expect(listed({ key: 'a', range_end: 'z' })).toEqual(['c@2 ann', 'b@2 ann', 'a@2 ann']);
  });

  it('is the lease when a lease expiry deletes the key', () => {
    rig.call('/etcdserverpb.Lease/LeaseGrant', { ID: 5n, TTL: 2n }, as('ann'));
    rig.call(`${KV}/Put`, putRequest('a', 'v', { lease: 5n }), as('ann'));
    rig.tick(100);
    const [deletion, creation] = changes({ key: 'a' }).changes;
    expect(deletion).toMatchObject({ type: 1, create_revision: 0, author: { kind: LEASE, name: '' } });
    expect(creation).toMatchObject({ type: 0, author: { kind: CLAIMED, name: 'ann' } });
  });

  it('is unknown for a mismatched key and revision', () => {
    rig.call(`${KV}/Put`, putRequest('a'), as('ann'));
    rig.call(`${KV}/Put`, putRequest('b'), as('bob'));
    const asked = {
      changes: [
        { key: 'a', revision: 2 },
        { key: 'a', revision: 3 },
        { key: 'b', revision: 0 },
        { key: 'c', revision: 0 },
      ],
    };
    const { authors } = rig.ok<AuthorsResponse>(`${HISTORY}/Authors`, asked);
    expect(authors.map(({ name }) => name)).toEqual(['ann', '', 'bob', '']);
  });

  it('is not recorded while any member runs an older version', () => {
    rig.node.propose({ cluster_version: { version: '3.7.0', release: '' } }, () => {});
    rig.settle();
    rig.call(`${KV}/Put`, putRequest('a'), as('ann'));
    expect(changes({ key: 'a' }).changes[0]!.author).toEqual({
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
    const result = rig.call(`${KV}/Put`, putRequest('a'), { [header]: encodeURIComponent(text) });
    expect(result).toBeInstanceOf(RosterError);
    expect((result as RosterError).message).toMatch(message);
    expect(changes({ key: 'a' }).changes).toEqual([]);
  });

  it('must be valid UTF-8, but may contain a literal percent sign', () => {
    expect(rig.code(`${KV}/Put`, putRequest('a'), { [AUTHOR_HEADER]: '%ff' })).toBe('Other');
    expect(rig.code(`${KV}/Put`, putRequest('a'), { [REASON_HEADER]: '50% more' })).toBe('ok');
    expect(changes({ key: 'a' }).changes[0]!.author!.reason).toBe('50% more');
  });
});

describe('client-supplied author metadata', () => {
  const said = (metadata: Record<string, string>, more: Partial<CallContext> = {}) =>
    signatureOf({ metadata: (name) => metadata[name], remote: '', cancelled: false, onCancel: () => {}, ...more });

  it('is overridden by the certificate name', () => {
    const commonName = 'deploy';
    expect(said(as('ann', 'why'), { commonName })).toEqual({
      name: 'deploy',
      verified: true,
      reason: 'why',
      automated: false,
    });
    expect(said({}, { commonName })).toEqual({ name: 'deploy', verified: true, reason: '', automated: false });
  });

  it('contributes only the reason once the client is authenticated', () => {
    const admission = {} as Admission;
    expect(said(as('ann', 'why'), { admission })).toEqual({
      name: '',
      verified: false,
      reason: 'why',
      automated: false,
    });
    expect(said(as('ann'), { admission })).toBeUndefined();
  });

  it('still marks an agent as automated after a login or with a certificate', () => {
    expect(said(as('registrator@app-1'), { admission: {} as Admission })).toMatchObject({ name: '', automated: true });
    expect(said(as('confd@lb-1'), { commonName: 'fleet' })).toMatchObject({ name: 'fleet', automated: true });
    expect(said(as('ann'), { commonName: 'registrator@corp' })).toMatchObject({ automated: false });
  });

  it('may be empty', () => {
    expect(said({})).toBeUndefined();
    expect(said({ [AUTHOR_HEADER]: ' ', [REASON_HEADER]: '' })).toBeUndefined();
  });
});

describe('the change list', () => {
  beforeEach(() => {
    rig.call(`${KV}/Put`, putRequest('a'), as('ann'));
    rig.call(`${KV}/Put`, putRequest('b'), as('bob'));
    rig.call(`${KV}/Put`, putRequest('a'), as('cid'));
    rig.call(`${KV}/DeleteRange`, deleteRequest('b'), as('dan'));
    rig.call(`${KV}/Put`, putRequest('b'), as('eve'));
  });

  it('is ordered newest first', () => {
    expect(listed({ key: 'a', range_end: 'z' })).toEqual(['b@6 eve', 'b@5 dan', 'a@4 cid', 'b@3 bob', 'a@2 ann']);
    expect(listed({ key: 'b' })).toEqual(['b@6 eve', 'b@5 dan', 'b@3 bob']);
    expect(listed({ key: '\0', range_end: '\0', min_revision: 4 })).toEqual(['b@6 eve', 'b@5 dan', 'a@4 cid']);
  });

  it('is paginated, even within a revision', () => {
    rig.call(`${KV}/Txn`, txnRequest({ success: [put('x'), put('y')] }), as('fay'));
    const pages: string[][] = [];
    let cursor = '';
    do {
      const request = { key: 'a', range_end: 'z', limit: 3, cursor };
      pages.push(listed(request));
      cursor = changes(request).next;
    } while (cursor !== '');
    expect(pages).toEqual([['y@7 fay', 'x@7 fay', 'b@6 eve'], ['b@5 dan', 'a@4 cid', 'b@3 bob'], ['a@2 ann']]);
  });

  it('keeps the last change to each live key after a compaction', () => {
    rig.call(`${KV}/Compact`, { revision: 6, physical: true });
    rig.tick(10);
    expect(listed({ key: 'a', range_end: 'z' })).toEqual(['b@6 eve', 'a@4 cid']);
    expect(rig.context.machine.store.authors.of(3)).toBeUndefined();
  });
});

describe('the revision at a given time', () => {
  const at = (time_ms: number) => rig.ok<RevisionAtResponse>(`${HISTORY}/RevisionAt`, { time_ms });

  it('is the last revision written at or before that time', () => {
    const times: number[] = [];
    for (let i = 0; i < 500; i++) {
      rig.tick();
      rig.call(`${KV}/Put`, putRequest('a'));
      times.push(rig.ms);
    }
    for (const i of [0, 1, 126, 127, 128, 300, 499]) {
      expect(at(times[i]!)).toMatchObject({ revision: i + 2, time_ms: times[i] });
      expect(at(times[i]! + 99).revision).toBe(i + 2);
    }
    expect(at(times[0]! - 1)).toMatchObject({ revision: 0, time_ms: 0, first_time_ms: times[0] });
    rig.call(`${KV}/Compact`, { revision: 300, physical: true });
    rig.tick(10);
    expect(at(times[297]!)).toMatchObject({ revision: 0, first_time_ms: times[298] });
    expect(at(times[298]!).revision).toBe(300);
  });

  it('is unknown within a gap that has no timestamps', () => {
    const agree = (release: string) => {
      rig.node.propose({ cluster_version: { version: '3.7.0', release } }, () => {});
      rig.settle();
    };
    rig.call(`${KV}/Put`, putRequest('a'));
    const before = rig.ms;
    rig.tick();
    agree('');
    rig.call(`${KV}/Put`, putRequest('a'));
    rig.tick();
    expect(at(rig.ms).revision).toBe(0);
    agree('0.2.0');
    rig.call(`${KV}/Put`, putRequest('a'));
    expect(at(rig.ms)).toMatchObject({ revision: 4, time_ms: rig.ms, first_time_ms: before });
    expect(at(before).revision).toBe(0);
  });
});
