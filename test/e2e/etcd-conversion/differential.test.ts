import { execFileSync } from 'node:child_process';
import { afterEach, describe, expect, it } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { Prng } from '../../../core/util/prng.ts';
import { startNode } from '../../../server/programs/embedded/embedded.ts';
import { takeOver } from '../../../server/storage/etcd/take-over.ts';
import { parseVersion } from '../../../server/storage/etcd/version.ts';
import { startEtcd } from '../../support/etcd.ts';
import { findPeer } from '../../support/peers.ts';
import { byTier, readEnvInteger } from '../../support/tier.ts';
import { callV2, callV3, listV2Nodes, login, type V2Node, waitForRecordedVersion } from './http-api.ts';
import { HIDDEN_DIR, PASSWORDS, RandomRequests, ROOT_PASSWORD, USERS } from './random-requests.ts';

/**
 * Sends random requests to etcd, stops it, converts its directory, and compares what clients see before and after.
 * `ROSTER_ETCD` selects a different etcd binary; see CONTRIBUTING.md for the other environment variables.
 */
const binary = process.env.ROSTER_ETCD ?? findPeer('etcd-oldest');
const FIRST_SEED = readEnvInteger('ROSTER_CONVERT_SEED', 1);
const SEEDS = readEnvInteger('ROSTER_CONVERT_SEEDS', byTier({ ci: 2, soak: 200 }));
const STEPS = readEnvInteger('ROSTER_CONVERT_STEPS', 150);

const cleanups: (() => Promise<void> | void)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/**
 * Captures the state visible to v3 clients for the keys that they wrote, including the history after `compacted` and up
 * to `revision`.
 */
async function captureV3State(endpoint: string, token: string, compacted: number, revision: number) {
  const call = async (path: string, request: object = {}) => {
    const { ok, body } = await callV3(endpoint, path, request, token);
    const { header: _, ...rest } = body;
    return ok ? rest : String(body.message);
  };
  const readEach = async (names: readonly string[] | undefined, read: (name: string) => Promise<unknown>) =>
    Object.fromEntries(await Promise.all((names ?? []).map(async (name) => [name, await read(name)] as const)));
  const keys = { key: btoa('k'), range_end: btoa('l') };
  const leases: Record<string, unknown> = {};
  for (const { ID } of (await call('lease/leases')).leases ?? []) {
    const { grantedTTL, keys: attached = [] } = await call('lease/timetolive', { ID, keys: true });
    // The remaining leases implement the TTLs of v2 keys.
    if (attached.every((key: string) => atob(key).startsWith('k'))) leases[ID] = [grantedTTL, attached.sort()];
  }
  const logins: string[] = [];
  for (const user of token === '' ? [] : USERS) {
    for (const password of PASSWORDS) if (await login(endpoint, user, password)) logins.push(`${user}:${password}`);
  }
  return {
    pairs: await call('kv/range', keys),
    oldest: await call('kv/range', { ...keys, revision: Math.max(1, compacted) }),
    beforeOldest: await call('kv/range', { ...keys, revision: Math.max(1, compacted - 1) }),
    history: await readHistory(endpoint, token, Math.max(1, compacted) + 1, revision),
    leases,
    users: await readEach((await call('auth/user/list')).users, (name) => call('auth/user/get', { name })),
    // etcd 3.5 and later, like Roster, reports a fixed permission for the root role.
    roles: await readEach(
      (await call('auth/role/list')).roles,
      async (role) => role === 'root' || call('auth/role/get', { role }),
    ),
    anonymous: (await callV3(endpoint, 'kv/range', keys)).ok,
    logins,
  };
}

async function readHistory(endpoint: string, token: string, from: number, to: number): Promise<string[]> {
  const events: string[] = [];
  if (from > to) return events;
  const user = token === '' ? {} : { user: 'root', password: ROOT_PASSWORD };
  const client = new Client({ endpoints: [endpoint], timeoutMs: 60_000, ...user });
  cleanups.push(() => client.close());
  for await (const item of client.watch('k', { prefix: true, start_revision: from })) {
    expect(item.kind).not.toBe('compacted');
    if (item.kind !== 'events') continue;
    for (const { type, kv } of item.events) {
      events.push(`${kv.mod_revision} ${type} ${kv.key}=${Buffer.from(kv.value).toString('hex')} ${kv.lease}`);
    }
    if (item.revision >= to) break;
  }
  client.close();
  return events;
}

async function captureV2State(endpoint: string, token: string): Promise<V2Node[]> {
  return [...(await listV2Nodes(endpoint, '/', token)), ...(await listV2Nodes(endpoint, HIDDEN_DIR, token))];
}

/** Conversion changes indexes, and rounds each remaining TTL up to a whole second. */
function expectSameNodes(actual: readonly V2Node[], expected: readonly V2Node[]): void {
  const content = ({ key, value, dir, expiration }: V2Node) => ({ key, value, dir, expires: expiration !== undefined });
  expect(actual.map(content)).toEqual(expected.map(content));
  for (const [i, { expiration }] of expected.entries()) {
    if (expiration === undefined) continue;
    const laterMs = Date.parse(actual[i]!.expiration!) - Date.parse(expiration);
    expect(laterMs >= 0 && laterMs <= 1000, `expires ${laterMs} ms later`).toBe(true);
  }
}

describe.skipIf(binary === undefined)('a converted directory serves what etcd served', () => {
  it.each(Array.from({ length: SEEDS }, (_, i) => FIRST_SEED + i))('seed %i', async (seed) => {
    const etcdVersion = parseVersion(/Version: (\S+)/.exec(execFileSync(binary!, ['--version']).toString())![1]!)!;
    const hasV2 = etcdVersion.minor < 6;
    const random = new Prng(seed);
    const signal = seed % 3 === 0 ? 'SIGTERM' : 'SIGKILL';
    const etcd = await startEtcd(binary, [
      '--heartbeat-interval=10',
      '--election-timeout=100',
      '--strict-reconfig-check=false',
      // Leave as many entries as possible for the replay.
      '--backend-batch-interval=1h',
      `--snapshot-count=${seed % 2 === 0 ? 20 + random.int(80) : 100_000}`,
      ...(hasV2 ? ['--enable-v2'] : []),
    ]);
    cleanups.push(() => etcd.stop());
    await waitForRecordedVersion(etcd.endpoint);
    const withV2 = hasV2 && seed % 5 !== 0;
    const requests = new RandomRequests(etcd.endpoint, random, withV2);
    await requests.run(STEPS);

    const { rootToken, compacted, usedV2 } = requests;
    const { header, members } = (await callV3(etcd.endpoint, 'cluster/member/list', {}, rootToken)).body;
    const others = (members as { ID: string }[])
      .map(({ ID }) => BigInt(ID))
      .filter((id) => id !== BigInt(header.member_id));
    const revision = Number(
      (await callV3(etcd.endpoint, 'kv/range', { key: btoa('k') }, rootToken)).body.header.revision,
    );
    const expected = await captureV3State(etcd.endpoint, rootToken, compacted, revision);
    const expectedNodes = withV2 ? await captureV2State(etcd.endpoint, '') : [{ dir: true }];
    const v2Index = usedV2 ? (await callV2(etcd.endpoint, 'GET', 'keys/')).index : 0;
    await etcd.kill(signal);

    const options = {
      dataDir: etcd.dataDir,
      walDir: '',
      forceNewCluster: others.length > 0,
      assumeStopped: others.map((id) => id.toString(16)),
      warn() {},
      onRead() {},
    };
    const converted = await takeOver(options).catch((error: Error) => {
      expect(error.message).toContain('--etcd-version');
      return takeOver({ ...options, etcdVersion });
    });
    const foundOthers = converted!.member.others.map(({ ID }) => ID);
    // Since 3.6, the directory does not record whether --max-learners rejected a learner.
    expect(hasV2 ? foundOthers : foundOthers.filter((id) => others.includes(id))).toEqual(others);
    expect(converted!.identity.memberId).toBe(BigInt(header.member_id));
    if (others.length === 0) expect(converted!.identity.clusterId).toBe(BigInt(header.cluster_id));
    expect(converted).toMatchObject({
      keys: Number(expected.pairs.count ?? 0),
      leases: Object.keys(expected.leases).length,
    });

    const roster = await startNode({ dataDir: etcd.dataDir, flags: { 'bcrypt-cost': 4 } });
    cleanups.push(() => roster.stop());
    const token = rootToken === '' ? '' : await login(roster.endpoint, 'root', ROOT_PASSWORD);
    expect(await captureV3State(roster.endpoint, token, compacted, revision)).toEqual(expected);
    expectSameNodes(await captureV2State(roster.endpoint, token), expectedNodes);
    const next = Number((await callV3(roster.endpoint, 'kv/put', { key: btoa('next') }, token)).body.header.revision);
    expect(next).toBe(Math.max(revision, v2Index) + converted!.v2Keys + 1);
  });
});
