/** A crash leaves a record that `rosterctl failing` lists, and a deliberate stop leaves none. */
import { EventEmitter } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'node:net';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { type RunningAgent, startAgent } from '../../../registrator/agent/agent.ts';
import { runExec } from '../../../registrator/agent/command-agent.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { type EmbeddedStore, startEmbedded } from '../../support/embedded.ts';
import { freePort } from '../../support/ports.ts';
import { FakeEngine } from '../sources/docker/fake-engine.ts';

let store: EmbeddedStore;
let client: Client;
beforeAll(async () => {
  store = await startEmbedded();
  client = new Client({ endpoints: [store.endpoint] });
});
afterAll(async () => {
  client.close();
  await store.stop();
});
beforeEach(() => client.delete('/', { prefix: true }));

const address = [{ kind: 'ip', ip: '127.0.0.1' }] as const;
const ctl = (...args: string[]) => rosterctl(['--endpoints', store.endpoint, ...args], { columns: 80 });

async function listFailing(): Promise<string[]> {
  const issues: { id: string; reasons: string[] }[] = JSON.parse((await ctl('failing', '-w', 'json')).stdout);
  return issues.map(({ id, reasons }) => `${id}: ${reasons[0]}`);
}

describe('under exec', () => {
  /** Exits with the status that it receives. */
  const SERVER = `require('node:net').createServer((socket) => socket.on('error', () => {})
    .on('data', (data) => process.exit(Number(data)))).listen(process.env.PORT, '127.0.0.1');
    process.on('SIGTERM', () => process.exit(1));`;
  const stops: (() => Promise<number>)[] = [];
  afterEach(() => Promise.all(stops.splice(0).map((stop) => stop())));

  async function start(id: string, script = SERVER, hostname = 'h1', routes?: string[]) {
    const [port, signals, ready] = [await freePort(), new EventEmitter(), Promise.withResolvers<void>()];
    const options = {
      command: [process.execPath, '-e', script] as const,
      port,
      hostname,
      name: 'app',
      id,
      address,
      routes,
    };
    const deps = { client, crashes: client, log: silentLogger, signals, stdio: 'ignore' as const };
    const ended = runExec(options, { ...deps, onReady: ready.resolve });
    const stop = () => {
      signals.emit('SIGTERM');
      return ended;
    };
    stops.push(stop);
    await Promise.race([ready.promise, ended]);
    const exit = (status: number) => {
      connect(port, '127.0.0.1')
        .on('error', () => {})
        .end(String(status));
      return ended;
    };
    return { stop, exit };
  }

  it('lists each crashed instance until a later one takes its place', async () => {
    const [a, b] = [await start('a'), await start('b')];
    await a.exit(3);
    expect(await listFailing()).toEqual(['a: command: exited with status 3']);
    expect((await ctl('service', 'list')).stdout).toMatch(/app +1\/2 .*1 crashed/);
    await b.exit(4);
    expect(await listFailing()).toHaveLength(2);
    await start('b');
    await expect.poll(listFailing).toEqual(['a: command: exited with status 3']);
    await start('c', SERVER, 'another-container');
    await expect.poll(listFailing).toEqual([]);
  });

  it('records nothing for a requested stop, whatever its status, or for a job that has finished', async () => {
    expect(await (await start('a')).stop()).toBe(1);
    for (const status of [0, 130]) await (await start('a')).exit(status);
    expect(await listFailing()).toEqual([]);
  });

  it('records any other exit that nobody has asked for', async () => {
    await (await start('a')).exit(143);
    expect(await listFailing()).toEqual([expect.stringContaining('status 143')]);
    await (await start('a', SERVER, 'h1', ['app.test'])).exit(0);
    expect(await listFailing()).toEqual([expect.stringContaining('status 0, although')]);
  });

  it('keeps a crash while another instance restarts, with the same ID or a new one', async () => {
    let sibling = await start('b');
    await (await start('a')).exit(1);
    for (const id of ['b', 'c', 'd']) {
      await sibling.stop();
      sibling = await start(id);
    }
    await sibling.stop();
    expect(await listFailing()).toEqual([expect.stringMatching(/^a: /)]);
    await start('e');
    await start('f');
    await expect.poll(listFailing).toEqual([]);
  });

  it('keeps one record and one lease through a crash loop with changing IDs', async () => {
    const leases = new Set<bigint>();
    for (const id of ['a', 'b', 'c']) {
      await start(id, 'process.exit(2)');
      expect(await listFailing()).toEqual([`${id}: command: exited with status 2`]);
      leases.add((await client.getPrefix('/_roster/failures/')).kvs[0]!.lease);
    }
    // The loop can span two of the periods in which crashes share a lease.
    expect(leases.size).toBeLessThan(3);
  });

  it('forgets a crash with the command that it suggests', async () => {
    await (await start('a')).exit(1);
    expect((await ctl('failing')).stdout).toContain('run: rosterctl service forget app');
    expect((await ctl('service', 'forget', 'app')).stdout).toBe('Forgot "a".\n');
    expect(await listFailing()).toEqual([]);
  });
});

describe('under Docker', () => {
  let engine: FakeEngine;
  let agent: RunningAgent;
  let stateDir: string;
  beforeEach(async () => {
    engine = new FakeEngine();
    stateDir = await mkdtemp(join(tmpdir(), 'roster-crashes-'));
    await engine.open();
    await openAgent();
  });
  async function openAgent(): Promise<void> {
    const options = { hostname: 'h1', docker: `unix://${engine.socketPath}`, address, allowLoopback: true, stateDir };
    agent = await startAgent(options, { client, crashes: client });
    await agent.ready;
  }
  afterEach(async () => {
    await agent.close();
    await engine.close();
    await rm(stateDir, { recursive: true });
  });

  const isKnown = (id: string) => [...agent.services().values()].some(({ origin }) => origin.endsWith(id));
  async function start(id: string, overrides = {}): Promise<void> {
    engine.start(id, overrides);
    await expect.poll(() => isKnown(id)).toBe(true);
  }
  const crashOf = (id: string) => [expect.stringContaining(`container ${id}: exited with status 137`)];

  it('lists a crash until the container restarts or is removed, and never a stop', async () => {
    for (const id of ['a', 'b']) await start(id);
    engine.emit('b', 'kill', { signal: '15' });
    engine.die('b', 137);
    engine.die('a', 137);
    await expect.poll(listFailing).toEqual(crashOf('a'));
    await start('a');
    await expect.poll(async () => (await client.getPrefix('/_roster/failures/')).kvs).toEqual([]);
    engine.die('a', 137);
    await expect.poll(listFailing).toEqual(crashOf('a'));
    engine.destroy('a');
    await expect.poll(listFailing).toEqual([]);
  });

  it('notices a crash and a removal that happened while the agent was down', async () => {
    for (const id of ['forgotten', 'stopped', 'a']) await start(id);
    await agent.close();
    // A stop can end with any status, so only the engine's events tell it from a crash.
    engine.die('forgotten', 1);
    engine.history.length = 0;
    engine.emit('stopped', 'kill', { signal: '15' });
    engine.die('stopped', 137);
    engine.die('a', 137);
    // The restart of another instance does not make up for the crash.
    engine.start('stopped');
    await openAgent();
    await expect.poll(listFailing).toEqual(crashOf('a'));
    await agent.close();
    engine.destroy('a');
    await openAgent();
    await expect.poll(listFailing).toEqual([]);
  });

  it('keeps the crash of a container that is removed on exit', async () => {
    await start('a', { HostConfig: { AutoRemove: true } });
    engine.die('a', 137);
    engine.destroy('a');
    await expect.poll(listFailing).toEqual(crashOf('a'));
    await agent.close();
    expect(await listFailing()).toEqual(crashOf('a'));
  });
});
