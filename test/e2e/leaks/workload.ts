/** One cycle of churn: the starts of a program that runs once a second, plus two releases and a rollout. */
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'vitest';
import { type Client, connect } from '../../../client/index.ts';
import { NodeReporter } from '../../../client/presence/node-reporter.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { formatNodePrefix, parseNodeRecord } from '../../../model/fleet/node-record.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import type { FaultProxy } from '../../support/fault-proxy.ts';
import { freePort } from '../../support/ports.ts';
import { rosterMain } from '../../support/roster.ts';
import { buildServiceSource, findChildPid, TestProcess } from '../discovery/harness.ts';
import { type Fleet, PREFIX, waitUntil } from '../rollouts/fleet.ts';

export const APPLICATION = fileURLToPath(new URL('application.mjs', import.meta.url));

const CLOSED_PER_CYCLE = 60;
const KILLED_PER_CYCLE = 19;
const VANISHED_PER_CYCLE = 40;
const API_REGISTRATIONS_PER_CYCLE = 20;
/** Includes one short-lived command. */
export const STARTS_PER_CYCLE = CLOSED_PER_CYCLE + KILLED_PER_CYCLE + VANISHED_PER_CYCLE + 1;

/** For each call, so that a busy machine does not fail the test. */
export const TIMEOUT_MS = 60_000;

const COMMANDS = ['registrator exec', 'agent', 'renderer', 'roster exec'] as const;
const SIGNALS = ['SIGTERM', 'SIGKILL'] as const;

export interface Site {
  readonly fleet: Fleet;
  /** Between the long-running processes and the store. */
  readonly proxy: FaultProxy;
  /** These two bypass the proxy. */
  readonly endpoint: string;
  readonly client: Client;
  readonly agentUrl: string;
  /** Nothing listens on it. */
  readonly port: number;
  /** Used in rotation. Nothing listens on them either. */
  readonly killedPorts: readonly number[];
}

const repeat = <T>(count: number, work: (index: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, (_, index) => work(index)));

let addressCount = 0;

/** An hour needs more distinct addresses than there are free ports, so vary the loopback address instead. */
function nextAddress(): string {
  const n = addressCount++;
  return `127.${1 + (n >> 15)}.${(n >> 7) & 255}.${1 + (n & 127)}`;
}

/** Every name is new, so that no process finds a predecessor to clean up after. */
export async function runCycle(site: Site, cycle: number): Promise<void> {
  await Promise.all([
    closeRegistrations(site, cycle),
    killApplication(site, cycle),
    abandonNodeRecords(site, cycle),
    runCommand(site, cycle),
    callAgent(site, cycle),
    rollOut(site, cycle),
  ]);
  await waitUntil(async () => expect((await site.client.getPrefix('/catalog/job/')).kvs).toEqual([]));
}

async function closeRegistrations({ endpoint, port }: Site, cycle: number): Promise<void> {
  const app = connect({ endpoints: [endpoint], timeoutMs: TIMEOUT_MS, dialTimeoutMs: TIMEOUT_MS });
  try {
    await repeat(CLOSED_PER_CYCLE, async (index) => {
      const options = { address: nextAddress(), port, hold: true, reads: ['/config/job/'] };
      const registration = await app.register('job', { id: `closed-${cycle}-${index}`, ...options });
      await registration.close();
    });
  } finally {
    app.close();
  }
}

/** Only its own host can confirm that an instance is dead, so these share one IP address. */
async function killApplication({ endpoint, killedPorts }: Site, cycle: number): Promise<void> {
  const instances = Array.from({ length: KILLED_PER_CYCLE }, (_, index) => {
    const port = killedPorts[(cycle * KILLED_PER_CYCLE + index) % killedPorts.length];
    return `killed-${cycle}-${index}:${port}`;
  });
  const application = new TestProcess(process.execPath, [APPLICATION, endpoint, ...instances]);
  await Promise.race([application.listening, application.exited]);
  await application.kill('SIGKILL');
  expect(application.child.signalCode, application.stderr).toBe('SIGKILL');
}

/** Leaves what killed agents leave, because real ones start too slowly to reach the limit within minutes. */
async function abandonNodeRecords({ client }: Site, cycle: number): Promise<void> {
  await repeat(VANISHED_PER_CYCLE, async (index) => {
    const node = `vanished-${cycle}-${index}`;
    const reporter = new NodeReporter(client, { node, role: 'agent', identity: '', ttlSeconds: 2, log: silentLogger });
    reporter.addSources({ details: () => ({ meta: {}, checks: [] }) });
    const written = new Promise<void>((resolve) => reporter.once('written', resolve));
    reporter.begin();
    await written;
    await reporter.close(true);
  });
}

async function runCommand({ fleet, endpoint, client }: Site, cycle: number): Promise<void> {
  const kind = COMMANDS[cycle % COMMANDS.length]!;
  const signal = SIGNALS[Math.floor(cycle / COMMANDS.length) % SIGNALS.length]!;
  const node = `command-${cycle}`;
  const port = await freePort();
  const agent = `--endpoints ${endpoint} --hostname ${node} --ip 127.0.0.1 --ttl 2`;
  const server = ['--', process.execPath, '-e', buildServiceSource(node, port)];
  fleet.write('command/services/job.json', JSON.stringify({ services: [{ name: 'job', port }] }));
  fleet.write('command/pool.tmpl', '{{getv "/config/web/pool"}}');
  const home = join(fleet.directory, 'command');
  const [line, readyPrefixes] = {
    'registrator exec': [
      `registrator exec ${agent} --name job --port ${port}`,
      [`/_roster/holds/instances/job/${node}:`, formatNodePrefix(node)],
    ],
    agent: [
      `registrator ${agent} --no-docker --files ${home}/services`,
      [`/_roster/holds/instances/job/${node}:`, formatNodePrefix(node)],
    ],
    renderer: [
      `confd --watch --node ${endpoint} --node-name ${node} --publish state --template ${home}/pool.tmpl:${home}/pool`,
      [formatNodePrefix(node)],
    ],
    'roster exec': [
      `exec --endpoints ${endpoint} --config /config/job/ --instance ${node}`,
      [`/_roster/subscribers//config/job/${node}`],
    ],
  }[kind] as [string, string[]];
  const isWrapper = kind.endsWith('exec');
  const command = new TestProcess(process.execPath, [rosterMain, ...line.split(' '), ...(isWrapper ? server : [])]);
  const { listening } = command;
  try {
    await waitUntil(async () => {
      for (const prefix of readyPrefixes)
        expect((await client.getPrefix(prefix)).kvs, `${line}\n${command.stderr}`).not.toEqual([]);
    });
    if (isWrapper) await listening;
    // Until its first render, a renderer may use any service. `drain --wait` needs such records, so they are not pruned.
    if (kind === 'renderer') await waitUntil(async () => expect(await readUses(client, node)).toEqual([[]]));
  } finally {
    const child = isWrapper && signal === 'SIGKILL' ? findChildPid(command.child.pid!) : 0;
    await command.kill(signal);
    if (child > 0) process.kill(child, 'SIGKILL');
  }
}

async function readUses(client: Client, node: string): Promise<unknown[]> {
  const { kvs } = await client.getPrefix(formatNodePrefix(node));
  const records = kvs.map(({ value }) => parseNodeRecord(Buffer.from(value).toString()));
  return records.flatMap((record) => (record instanceof InvalidRecord ? [] : [record.uses]));
}

async function callAgent({ agentUrl, port }: Site, cycle: number): Promise<void> {
  const call = async (path: string, init?: RequestInit): Promise<void> => {
    const response = await fetch(`${agentUrl}/v1/${path}`, init);
    expect(response.status, `${path}: ${await response.text()}`).toBe(200);
  };
  // The agent may still be reconnecting.
  await waitUntil(() => call('health/service/job'));
  await repeat(API_REGISTRATIONS_PER_CYCLE, async (index) => {
    const id = `api-${cycle}-${index}`;
    const body = JSON.stringify({
      Name: 'api',
      ID: id,
      Address: nextAddress(),
      Port: port,
      Check: { TTL: '1m', Status: 'passing' },
    });
    await call('agent/service/register', { method: 'PUT', body });
    await call('health/service/api?index=1&wait=1s');
    await call(`agent/service/deregister/${id}`, { method: 'PUT' });
  });
}

export async function publishReleases(fleet: Fleet, cycle: number): Promise<void> {
  for (const prefix of ['/config/job/', PREFIX])
    await fleet.ctlOk(`config publish ${prefix} pool=${cycle} -m Test --dial-timeout=${TIMEOUT_MS}ms`);
}

async function rollOut({ fleet }: Site, cycle: number): Promise<void> {
  await publishReleases(fleet, cycle);
  await fleet.waitUntilServing(String(cycle));
  await fleet.waitUntilSettled();
}
