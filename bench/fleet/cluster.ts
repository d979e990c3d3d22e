/** Three members with TLS and authentication. The ports are fixed, because the benchmark has its own network namespace. */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { hashSync } from 'bcryptjs';
import { formatJoinToken } from '../../client/credentials/join-token.ts';
import { parseAuthorities } from '../../client/enrollment/ca-bundle.ts';
import { Client } from '../../client/etcd/client.ts';
import { CredentialCalls } from '../../client/etcd/credentials.ts';
import { prefixRange } from '../../client/kv/key.ts';
import { hasCode } from '../../core/errors.ts';
import { rpcs } from '../../core/rpc/table.ts';
import { sleep } from '../../lib/async/wait.ts';
import { listGrants } from '../../model/access/presets.ts';
import { resolveBundleFiles, type TlsPrefix } from '../../server/programs/setup/bundle.ts';
import { ROSTER_MAIN } from '../support/programs.ts';
import { MemberUnderTest } from '../support/servers.ts';
import { type FleetPlan, PASSWORD, resolveJoinFile, resolveUsername } from './plan.ts';

const MEMBER_NAMES = ['a', 'b', 'c'];
const BCRYPT_COST = 10;
const PERMISSION_TYPES = { read: 0, write: 1, readwrite: 2 } as const;
/** Only agents use this address, so that a partition does not cut off the benchmark and the renderer. */
const AGENT_ADDRESS = '127.0.0.2';
const LOCAL_PORT = 2370;
/** A new cluster supports tokens once every member has reported its version. */
const TOKEN_ATTEMPTS_MAX = 60;

export const AGENT_ENDPOINTS = MEMBER_NAMES.map((_, index) => `https://${AGENT_ADDRESS}:${2380 + index}`);
export const LOCAL_ENDPOINTS = MEMBER_NAMES.map((_, index) => `http://127.0.0.1:${LOCAL_PORT + index}`);
const PEER_URLS = MEMBER_NAMES.map((_, index) => `https://127.0.0.1:${2390 + index}`);

export interface FleetCluster {
  readonly members: readonly MemberUnderTest[];
  /** Logged in as root. */
  readonly client: Client;
}

export const hashPassword = (): string => hashSync(PASSWORD, BCRYPT_COST);

export const resolveCertificateFiles = ({ directory }: FleetPlan, holder: string, side?: TlsPrefix) =>
  resolveBundleFiles(join(directory, 'tls', holder), side);

export async function startCluster(plan: FleetPlan): Promise<FleetCluster> {
  const holders = MEMBER_NAMES.map((name) => `${name}=127.0.0.1,${AGENT_ADDRESS}`);
  for (const args of [['ca'], ['member', ...holders], ['client', 'agent']]) {
    execFileSync(process.execPath, [ROSTER_MAIN, 'tls', ...args], { cwd: plan.directory });
  }
  const members = MEMBER_NAMES.map((name, index) => createMember(plan, name, index));
  for (const member of members) member.start();
  await Promise.all(members.map((member) => member.waitUntilHealthy()));
  const client = new Client({ endpoints: LOCAL_ENDPOINTS, user: 'root', password: PASSWORD, timeoutMs: 30_000 });
  await enableAuth(plan, client);
  if (plan.auth === 'token') await writeJoinFile(plan, client);
  return { members, client };
}

/** Drops all packets between agents and members while `work` runs. */
export async function withPartition(work: () => Promise<void>): Promise<void> {
  for (const side of ['-s', '-d']) execFileSync('iptables', ['-A', 'INPUT', side, AGENT_ADDRESS, '-j', 'DROP']);
  await work();
  execFileSync('iptables', ['-F', 'INPUT']);
}

function createMember(plan: FleetPlan, name: string, index: number): MemberUnderTest {
  const [client, peer] = [resolveCertificateFiles(plan, name), resolveCertificateFiles(plan, name, 'peer-')];
  const dataDir = join(plan.directory, name);
  const settings = {
    name,
    'data-dir': dataDir,
    // A low cost speeds up user creation. The hashes are then replaced with a default-cost hash.
    'bcrypt-cost': 4,
    'initial-cluster': MEMBER_NAMES.map((peerName, at) => `${peerName}=${PEER_URLS[at]}`).join(','),
    'listen-client-urls': `${AGENT_ENDPOINTS[index]},${LOCAL_ENDPOINTS[index]}`,
    'advertise-client-urls': AGENT_ENDPOINTS[index],
    'listen-peer-urls': PEER_URLS[index],
    'initial-advertise-peer-urls': PEER_URLS[index],
    'cert-file': client.cert,
    'key-file': client.key,
    ...(plan.auth === 'certificate' && { 'trusted-ca-file': client.ca, 'client-cert-auth': true }),
    ...(plan.auth === 'token' && { 'trusted-ca-file': client.ca, 'client-cert-optional': true }),
    'peer-cert-file': peer.cert,
    'peer-key-file': peer.key,
    'peer-trusted-ca-file': peer.ca,
  };
  const flags = Object.entries(settings).map(([flag, value]) => `--${flag}=${value}`);
  return new MemberUnderTest('roster', LOCAL_PORT + index, dataDir, flags);
}

async function writeJoinFile(plan: FleetPlan, client: Client): Promise<void> {
  const request = { name: 'agents', user: 'agent', ttlSeconds: 0, join: { hostsMax: plan.agents } };
  const caFingerprints = [...parseAuthorities(readFileSync(resolveCertificateFiles(plan, 'agent').ca, 'utf8')).keys()];
  for (let attempt = 1; ; attempt++) {
    try {
      const { secret } = await new CredentialCalls(client).createToken(request);
      const token = formatJoinToken({ ...request, endpoints: AGENT_ENDPOINTS, caFingerprints, secret });
      return writeFileSync(resolveJoinFile(plan), token);
    } catch (error) {
      if (!hasCode(error, 'TokensUnsupported') || attempt === TOKEN_ATTEMPTS_MAX) throw error;
      await sleep(500);
    }
  }
}

async function enableAuth(plan: FleetPlan, client: Client): Promise<void> {
  await client.call(rpcs.roleAdd, { name: 'agent' });
  for (const { prefix, access } of listGrants('agent')) {
    const perm = { permType: PERMISSION_TYPES[access], ...prefixRange(prefix) };
    await client.call(rpcs.roleGrantPermission, { name: 'agent', perm });
  }
  const hashedPassword = btoa(hashPassword());
  const users = new Set(Array.from({ length: plan.agents }, (_, agent) => resolveUsername(plan, agent))).add('root');
  for (const user of users) {
    await client.call(rpcs.userAdd, { name: user, password: PASSWORD });
    await client.call(rpcs.userChangePassword, { name: user, hashedPassword });
    await client.call(rpcs.userGrantRole, { user, role: user === 'root' ? 'root' : 'agent' });
  }
  await client.call(rpcs.authEnable, {});
}
