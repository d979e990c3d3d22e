import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { putRequest, rangeRequest } from '../../../core/apply/harness.ts';
import { freePort } from '../../../support/ports.ts';
import { type Outcome, TestMember } from './member.ts';

/** Runs three in-process members and rotates calls among them. */
const AUTH = '/etcdserverpb.Auth/';
const KV = '/etcdserverpb.KV/';

let directory: string;
const members: TestMember[] = [];

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'roster-auth-cluster-'));
  const urls = await Promise.all([1, 2, 3].map(async () => `http://127.0.0.1:${await freePort()}`));
  const initial = urls.map((url, i) => `m${i}=${url}`).join(',');
  for (const [i, url] of urls.entries()) {
    const flags = ['--name', `m${i}`, '--listen-peer-urls', url, '--initial-advertise-peer-urls', url];
    members.push(new TestMember(join(directory, `m${i}`), [...flags, '--initial-cluster', initial]));
  }
  await Promise.all(members.map((member) => member.start()));
});
afterAll(async () => {
  await Promise.all(members.map((member) => member.pause()));
  await rm(directory, { recursive: true, force: true });
});

const describeOutcome = (outcome: Outcome) => ('message' in outcome ? 'ok' : outcome.text);

it('tokens and auth changes take effect on every member immediately', async () => {
  const [a, b, c] = members as [TestMember, TestMember, TestMember];
  await a.ok(`${AUTH}UserAdd`, { name: 'root', password: 'secret' });
  await b.ok(`${AUTH}UserGrantRole`, { user: 'root', role: 'root' });
  await c.ok(`${AUTH}UserAdd`, { name: 'u', password: 'u' });
  await a.ok(`${AUTH}RoleAdd`, { name: 'r' });
  await b.ok(`${AUTH}UserGrantRole`, { user: 'u', role: 'r' });
  await c.ok(`${AUTH}AuthEnable`);
  for (let round = 0; round < 12; round++) {
    const memberAt = (i: number) => members[(round + i) % 3]!;
    const root = { token: await memberAt(0).login('root', 'secret') };
    const u = { token: await memberAt(1).login('u', 'u') };
    expect(describeOutcome(await memberAt(1).callGrpc(`${KV}Put`, putRequest('k', String(round)), root))).toBe('ok');
    expect(describeOutcome(await memberAt(2).callGrpc(`${KV}Range`, rangeRequest('k'), u))).toBe(
      'etcdserver: permission denied',
    );
    const perm = { permType: 0, key: 'k', range_end: '' };
    await memberAt(0).ok(`${AUTH}RoleGrantPermission`, { name: 'r', perm }, root);
    expect(
      describeOutcome(await memberAt(2).callGrpc(`${KV}Range`, rangeRequest('k'), u)),
      'at once after the grant',
    ).toBe('ok');
    await memberAt(1).ok(`${AUTH}RoleRevokePermission`, { role: 'r', key: 'k' }, root);
    expect(
      describeOutcome(await memberAt(0).callGrpc(`${KV}Range`, rangeRequest('k'), u)),
      'at once after the revocation',
    ).toBe('etcdserver: permission denied');
    await memberAt(2).ok(`${AUTH}UserChangePassword`, { name: 'u', password: 'u' }, root);
    expect(describeOutcome(await memberAt(0).callGrpc(`${KV}Range`, rangeRequest('k'), u))).toBe(
      'etcdserver: invalid auth token',
    );
  }
  const old = { token: await a.login('root', 'secret') };
  await Promise.all(members.map((member) => member.pause()));
  await Promise.all(members.map((member) => member.start()));
  for (const member of members)
    expect(describeOutcome(await member.callGrpc(`${KV}Range`, rangeRequest('k'), old))).toBe('ok');
});
