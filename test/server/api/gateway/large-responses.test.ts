import { afterAll, beforeAll, expect, it } from 'vitest';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import { toJson } from '../../../../core/wire/json.ts';
import * as m from '../../../../core/wire/messages.ts';
import { open, send } from '../kv/http-requests.ts';
import { TestMember } from '../security/member.ts';

/** Large HTTP responses, which are streamed as the client reads them. */

const KEYS = 1500;
const ALL_KEYS = { key: '\0', range_end: '\0' };
const RANGE = '/etcdserverpb.KV/Range';
let member: TestMember;
beforeAll(async () => {
  member = await TestMember.start();
  for (let i = 0; i < KEYS; i += 100) {
    const success = Array.from({ length: 100 }, (_, j) => ({
      request_put: {
        ...createDefaultMessage(m.PutRequest),
        key: `k${((i + j) * 7919) % KEYS}`,
        value: Buffer.alloc(2000, i + j),
      },
    }));
    await member.ok('/etcdserverpb.KV/Txn', { success });
  }
});
afterAll(() => member.stop());

const { MOD, VALUE } = m.SortTarget.values;
it.each([
  ['in key order', {}],
  ['with a limit', { limit: 1200 }],
  ['sorted', { sort_target: MOD, sort_order: m.SortOrder.values.DESCEND }],
  ['with sorting and a limit', { sort_target: VALUE, limit: 1100 }],
  ['with keys only', { keys_only: true }],
  ['with no results', { min_mod_revision: 1_000_000 }],
  ['with only a count, at an earlier revision', { count_only: true, revision: 3 }],
])('returns the same JSON as the unstreamed message for a range %s', async (_, overrides) => {
  const request = { ...createDefaultMessage(m.RangeRequest), ...ALL_KEYS, ...overrides };
  const whole = await member.ok<m.RangeResponse>(RANGE, request);
  const { text } = await send(member.url, '/v3/kv/range', { method: 'POST', body: toJson(m.RangeRequest, request) });
  expect(text === toJson(m.RangeResponse, whole), text.slice(0, 200)).toBe(true);
});

it('lists sorted keys as plain JSON', async () => {
  const { json } = await send(member.url, '/kv/?prefix&sort=mod&order=desc');
  const { kvs } = await member.ok<m.RangeResponse>(RANGE, { ...ALL_KEYS, sort_target: MOD, sort_order: 2 });
  expect((json.kvs as { key: string }[]).map(({ key }) => key)).toEqual(kvs.map(({ key }) => key));
  expect(json).toMatchObject({ count: KEYS, more: false });
});

it('streams the complete result of a large transaction in chunks', async () => {
  const request_range = { ...createDefaultMessage(m.RangeRequest), ...ALL_KEYS };
  const body = toJson(m.TxnRequest, { success: [{ request_range }] });
  const { text } = await send(member.url, '/v3/kv/txn', { method: 'POST', body });
  const whole = await member.ok<m.TxnResponse>('/etcdserverpb.KV/Txn', { success: [{ request_range }] });
  expect(text === toJson(m.TxnResponse, whole), text.slice(0, 200)).toBe(true);
});

it('keeps serving requests after a client disconnects mid-response', async () => {
  const body = toJson(m.RangeRequest, { ...ALL_KEYS, sort_target: MOD });
  await new Promise<void>((resolve) => {
    const request = open(member.url, '/v3/kv/range', { method: 'POST', body }, (response) => {
      response.on('error', () => {});
      response.once('data', () => {
        request.destroy();
        resolve();
      });
    });
  });
  expect((await member.ok<m.RangeResponse>(RANGE, ALL_KEYS)).count).toBe(KEYS);
});
