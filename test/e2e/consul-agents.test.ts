/**
 * Two agents serve the Consul API. They are killed and restarted in turn while clients read services and contend for a
 * lock. When a client's agent is unreachable, the client fails over to the other agent and keeps its current index.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { eventually } from '../registrator/wait.ts';
import { type EmbeddedStore, startEmbedded } from '../support/embedded.ts';
import { freePort } from '../support/ports.ts';
import { rosterMain } from '../support/roster.ts';
import { scaleRuns } from '../support/tier.ts';
import { TestProcess } from './discovery/harness.ts';

const KILLS = scaleRuns(3);
const READERS = 10;
const CONTENDERS = 6;

interface Agent {
  readonly name: string;
  readonly url: string;
  actor: TestProcess;
}

let directory: string;
let store: EmbeddedStore;
const agents: Agent[] = [];

function launch(name: string, port: string): TestProcess {
  const registrator = ['registrator', '--no-docker', '--endpoints', store.endpoint, '--hostname', name];
  const hostFlags = ['--ip', '127.0.0.1', '--allow-loopback', '--layout', 'json', '--state-dir', join(directory, name)];
  const api = ['--api', `127.0.0.1:${port}`, '--consul-kv', '/config', '--consul-kv-writes'];
  return new TestProcess(process.execPath, [rosterMain, ...registrator, ...hostFlags, ...api]);
}

const isReady = async ({ url }: Agent): Promise<boolean> =>
  (await fetch(`${url}/ready`).catch(() => undefined))?.status === 200;

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'roster-consul-agents-'));
  store = await startEmbedded();
  for (const name of ['h1', 'h2']) {
    const port = String(await freePort());
    agents.push({ name, url: `http://127.0.0.1:${port}`, actor: launch(name, port) });
  }
  for (const agent of agents) {
    await eventually('the agent is ready', () => isReady(agent));
    const body = JSON.stringify({ Name: 'web', Port: 80, Check: { TTL: '1h', Status: 'passing' } });
    expect((await fetch(`${agent.url}/v1/agent/service/register`, { method: 'PUT', body })).status).toBe(200);
  }
});
afterAll(async () => {
  await Promise.all(agents.map(({ actor }) => actor.kill('SIGKILL')));
  await store?.stop();
  await rm(directory, { recursive: true, force: true });
});

/** A client that uses one agent until a request fails, then switches to the other. */
class FailoverClient {
  #agentIndex: number;

  constructor(agentIndex: number) {
    this.#agentIndex = agentIndex;
  }

  /** Retries until an agent responds, as Consul clients do. */
  async send(path: string, request: RequestInit = {}): Promise<{ index: number; body: unknown }> {
    for (;;) {
      const { url } = agents[this.#agentIndex % agents.length]!;
      try {
        const response = await fetch(`${url}/v1/${path}`, request);
        const text = await response.text();
        if (response.ok) return { index: Number(response.headers.get('x-consul-index')), body: JSON.parse(text) };
      } catch {}
      this.#agentIndex++;
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  }

  put(path: string, body = ''): Promise<{ body: unknown }> {
    return this.send(path, { method: 'PUT', body });
  }
}

/** Operations completed by all clients, so that the test can wait for progress. */
const completedCounts = { reads: 0, locks: 0 };
const violations: string[] = [];

async function readServices(clientIndex: number, signal: AbortSignal): Promise<void> {
  const client = new FailoverClient(clientIndex);
  for (let last = 0; !signal.aborted; completedCounts.reads++) {
    const { index, body } = await client.send(`health/service/web?passing&index=${last}&wait=100ms`);
    if ((body as unknown[]).length === 0) violations.push(`an empty list at ${index}`);
    if (index < last) violations.push(`the index went from ${last} back to ${index}`);
    last = index;
  }
}

type Lock = { Session?: string }[];
const owners = new Set<number>();

async function contendForLock(clientIndex: number, signal: AbortSignal): Promise<void> {
  const client = new FailoverClient(clientIndex);
  const { ID: session } = (await client.put('session/create', '{"TTL":"1h","LockDelay":"0s"}')).body as { ID: string };
  while (!signal.aborted) {
    if ((await client.put(`kv/lock?acquire=${session}`, `${clientIndex}`)).body !== true) {
      const { index, body } = await client.send('kv/lock');
      if ((body as Lock)[0]!.Session !== undefined) await client.send(`kv/lock?index=${index}&wait=1s`);
      continue;
    }
    owners.add(clientIndex);
    if (owners.size > 1) violations.push(`the lock has the owners ${[...owners].join(' and ')}`);
    const { body } = await client.send('kv/lock');
    if ((body as Lock)[0]!.Session !== session) violations.push('the lock belongs to somebody else');
    owners.delete(clientIndex);
    await client.put(`kv/lock?release=${session}`, `${clientIndex}`);
    completedCounts.locks++;
  }
  await client.put(`session/destroy/${session}`);
}

it('clients never see an empty list, a decreasing index, or a lock with two owners', {
  timeout: KILLS * 60_000,
}, async () => {
  const controller = new AbortController();
  const running = [
    ...Array.from({ length: READERS }, (_, at) => readServices(at, controller.signal)),
    ...Array.from({ length: CONTENDERS }, (_, at) => contendForLock(at, controller.signal)),
  ];
  const waitForProgress = async (): Promise<void> => {
    const before = { ...completedCounts };
    await eventually(
      'all go on',
      () => completedCounts.reads >= before.reads + 5 * READERS && completedCounts.locks >= before.locks + 5,
    );
  };
  await waitForProgress();
  for (let kill = 0; kill < KILLS; kill++) {
    const agent = agents[kill % agents.length]!;
    await agent.actor.kill('SIGKILL');
    await waitForProgress();
    agent.actor = launch(agent.name, new URL(agent.url).port);
    await eventually('the agent is back', () => isReady(agent));
    await waitForProgress();
  }
  controller.abort();
  await Promise.all(running);
  expect(violations).toEqual([]);
  const { body } = await new FailoverClient(0).send('health/service/web?passing');
  expect(body).toHaveLength(2);
});
