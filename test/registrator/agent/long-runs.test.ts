import { spawn } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../client/index.ts';
import { NODES_PREFIX } from '../../../model/fleet/node-record.ts';
import { WRITERS_PREFIX } from '../../../model/services/hold-marker.ts';
import { type RunningAgent, startAgent } from '../../../registrator/agent/agent.ts';
import type { AgentOptions } from '../../../registrator/agent/agent-options.ts';
import { parseLayout } from '../../../registrator/layouts/layouts.ts';
import { rosterMain } from '../../support/roster.ts';
import { byTier, readEnvInteger } from '../../support/tier.ts';
import { FakeEngine } from '../sources/docker/fake-engine.ts';
import { type RunningStore, readContents, recordEvents, startRelay, startStore } from '../store.ts';
import { eventually, pause } from '../wait.ts';

/**
 * Duration of each run. The default is short; set ROSTER_REGISTRATOR_SECONDS=600 for the full length. Four tests run
 * this long in sequence. Use `-t` to select one, such as `-t 'writes nothing'`.
 */
const RUN_MS = readEnvInteger('ROSTER_REGISTRATOR_SECONDS', byTier({ ci: 3, soak: 120 })) * 1_000;
const TIMEOUT = { timeout: 3 * RUN_MS + 120_000 };

const report = (line: string): void => void process.stdout.write(`${line}\n`);

describe(`long runs (${RUN_MS / 1_000} s)`, TIMEOUT, () => {
  let store: RunningStore;
  let client: Client;
  let engine: FakeEngine;
  let prefix: string;
  let round = 0;
  const cleanups: (() => unknown)[] = [];

  beforeAll(async () => {
    store = await startStore();
    client = new Client({ endpoints: [store.endpoint] });
  });
  afterAll(async () => {
    client?.close();
    await store?.stop();
  });
  beforeEach(async () => {
    prefix = `/test-${round++}`;
    engine = new FakeEngine();
    await engine.open();
  });
  afterEach(async () => {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
    await engine.close();
  });

  async function start(overrides: Partial<AgentOptions> = {}, agentClient = client): Promise<RunningAgent> {
    const agent = await startAgent(
      {
        hostname: 'h1',
        docker: engine.socketPath,
        layouts: [parseLayout(`address:${prefix}`)],
        address: [{ kind: 'ip', ip: '10.0.0.7' }],
        ...overrides,
      },
      { client: agentClient },
    );
    cleanups.push(() => agent.close());
    return agent;
  }
  /** Returns the expected store contents, based on the engine's running containers. */
  const computeExpectedPairs = (): Record<string, string> => {
    const running = [...engine.containers.values()].filter(({ State }) => State.Running);
    const entries = running.map(({ Id, NetworkSettings }) => {
      return [`${prefix}/web/h1:${Id}:80`, `10.0.0.7:${NetworkSettings!.Ports!['80/tcp']![0]!.HostPort}`];
    });
    return Object.fromEntries(entries.sort());
  };
  const isInSync = async (): Promise<boolean> =>
    JSON.stringify((await readContents(client, prefix)).pairs) === JSON.stringify(computeExpectedPairs());

  it.each([
    ['one container that restarts 20 times a second', 1, 20],
    ['500 containers, of which 50 start or end each second', 500, 50],
  ])('the registry converges after %s', async (name, containers, perSecond) => {
    for (let index = 0; index < containers; index++) engine.start(`c${index}`);
    const agent = await start();
    await agent.ready;
    const { revision } = await readContents(client, prefix);
    const endMs = Date.now() + RUN_MS;
    let flips = 0;
    for (let nextMs = Date.now(); nextMs < endMs; nextMs += 1_000 / perSecond) {
      const id = `c${flips++ % containers}`;
      if (engine.containers.get(id)!.State.Running) engine.die(id, 1);
      else engine.start(id);
      await pause(Math.max(0, nextMs - Date.now()));
    }
    const endedMs = Date.now();
    await eventually('the registry agrees', isInSync);
    const writes = (await readContents(client, prefix)).revision - revision;
    report(`${name}: ${flips} changes, ${writes} revisions, correct ${Date.now() - endedMs} ms after the end`);
  });

  it('a container on two networks keeps its address across 50 restarts', async () => {
    const networks = Object.entries({
      back: { IPAddress: '172.19.0.2', GlobalIPv6Address: 'fd00:19::2' },
      front: { IPAddress: '172.18.0.2', GlobalIPv6Address: 'fd00:18::2' },
    });
    // The engine lists networks in arbitrary order.
    const run = (attempt: number) =>
      engine.start('a', {
        HostConfig: { NetworkMode: 'front' },
        NetworkSettings: {
          Ports: { '80/tcp': null },
          Networks: Object.fromEntries(networks.toSorted(() => (attempt % 2) - 0.5)),
        },
      });
    run(0);
    const changes: string[] = [];
    const agent = await start({
      address: [{ kind: 'container' }],
      onChange: ({ kind, value }) => void changes.push(`${kind} ${value}`),
    });
    await agent.ready;
    for (let attempt = 1; attempt <= 50; attempt++) {
      const previousInspections = engine.inspectionsCompleted;
      run(attempt);
      await eventually('an inspection', () => engine.inspectionsCompleted > previousInspections);
    }
    await agent.flush(10_000);
    expect(changes).toEqual(['up 172.18.0.2:80']);
  });

  it('an agent survives a cluster outage at startup and later', async () => {
    const relay = await startRelay(store.endpoint, false);
    cleanups.push(() => relay.close());
    const proxiedClient = new Client({ endpoints: [relay.endpoint] });
    cleanups.push(() => proxiedClient.close());
    engine.start('a');
    await start({}, proxiedClient);
    for (const when of ['at the start', 'later']) {
      await pause(RUN_MS / 2);
      engine.die('a');
      engine.start('a');
      relay.restore();
      const restoredMs = Date.now();
      await eventually('the registry agrees', isInSync);
      report(`an outage of ${RUN_MS / 2_000} s ${when}: correct ${Date.now() - restoredMs} ms after its end`);
      relay.cut();
    }
    relay.restore();
  });

  it('an agent with 1,000 services writes nothing while idle', async () => {
    // In the shared store, leases from earlier tests could expire during the run.
    const store = await startStore();
    const client = new Client({ endpoints: [store.endpoint] });
    cleanups.push(
      () => store.stop(),
      () => client.close(),
    );
    const directory = await mkdtemp(join(tmpdir(), 'roster-idle-'));
    const services = Array.from({ length: 1_000 }, (_, index) => ({
      name: `s${index}`,
      ip: '10.0.0.7',
      port: index + 1,
    }));
    await writeFile(join(directory, 'all.json'), JSON.stringify({ services }));
    const flags = [
      '--no-docker',
      '--files',
      directory,
      '--endpoints',
      store.endpoint,
      '--prefix',
      prefix,
      '--hostname',
      'idle',
    ];
    const agent = spawn(process.execPath, [rosterMain, 'registrator', ...flags], { stdio: 'ignore' });
    const exited = new Promise((resolve) => agent.once('exit', resolve));
    try {
      const readValues = async (under: string) => Object.values((await readContents(client, under)).pairs);
      const hasRecord = async (under: string, field: string, expected: number) =>
        (await readValues(under)).some((value) => JSON.parse(value)[field] === expected);
      await eventually('all services', async () => (await readValues(prefix)).length === 1_000);
      await eventually('the complete writer record', () => hasRecord(WRITERS_PREFIX, 'sinceMs', 0));
      await eventually('the complete node record', () => hasRecord(NODES_PREFIX, 'instances', 1_000));
      const { revision } = await readContents(client, prefix);
      const watching = new AbortController();
      cleanups.push(() => watching.abort());
      const writes = await recordEvents(client, '/', watching.signal);
      const beforeMs = await readCpuTimeMs(agent.pid!);
      await pause(RUN_MS);
      const usedMs = (await readCpuTimeMs(agent.pid!)) - beforeMs;
      const after = await readContents(client, prefix);
      expect(writes).toEqual([]);
      expect({ revision: after.revision, keys: Object.keys(after.pairs).length }).toEqual({ revision, keys: 1_000 });
      const status = await readFile(`/proc/${agent.pid}/status`, 'utf8');
      const memory = Math.round(Number(/VmRSS:\s+(\d+)/.exec(status)![1]) / 1024);
      report(`1,000 idle services for ${RUN_MS / 1_000} s: 0 revisions, ${usedMs} ms of processor time, ${memory} MiB`);
    } finally {
      agent.kill('SIGTERM');
      await exited;
      await rm(directory, { recursive: true, force: true });
    }
  });
});

/** Returns the CPU time that a process has used so far. The kernel reports it in hundredths of a second. */
async function readCpuTimeMs(pid: number): Promise<number> {
  const stat = await readFile(`/proc/${pid}/stat`, 'utf8');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[11]) + Number(fields[12])) * 10;
}
