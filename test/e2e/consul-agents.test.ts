/**
 * Two agents serve the Consul API. They are killed and restarted in turn while clients read services and contend for a
 * lock. When a client's agent is unreachable, the client fails over to the other agent and keeps its current index.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { eventually } from '../registrator/wait.ts';
import { freePort } from '../support/ports.ts';
import { type RunningRoster, rosterMain, startRoster } from '../support/roster.ts';
import { runs } from '../support/tier.ts';
import { Actor } from './discovery/stage.ts';

const KILLS = runs(3);
const READERS = 10;
const CONTENDERS = 6;

interface Agent {
  readonly name: string;
  readonly url: string;
  actor: Actor;
}

let folder: string;
let store: RunningRoster;
const agents: Agent[] = [];

function launch(name: string, port: string): Actor {
  const registrator = ['registrator', '--no-docker', '--endpoints', store.endpoint, '--hostname', name];
  const place = ['--ip', '127.0.0.1', '--allow-loopback', '--layout', 'json', '--state-dir', join(folder, name)];
  const api = ['--api', `127.0.0.1:${port}`, '--consul-kv', '/config', '--consul-kv-writes'];
  return new Actor(process.execPath, [rosterMain, ...registrator, ...place, ...api]);
}

const isReady = async ({ url }: Agent): Promise<boolean> =>
  (await fetch(`${url}/ready`).catch(() => undefined))?.status === 200;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'roster-consul-agents-'));
  store = await startRoster();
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
  await Promise.all(agents.map(({ actor }) => actor.end('SIGKILL')));
  await store?.stop();
  await rm(folder, { recursive: true, force: true });
});

/** A client that uses one agent until a request fails, then switches to the other. */
class Program {
  #at: number;

  constructor(at: number) {
    this.#at = at;
  }

  /** Retries until an agent responds, as Consul clients do. */
  async ask(path: string, request: RequestInit = {}): Promise<{ index: number; body: unknown }> {
    for (;;) {
      const { url } = agents[this.#at % agents.length]!;
      try {
        const response = await fetch(`${url}/v1/${path}`, request);
        const text = await response.text();
        if (response.ok) return { index: Number(response.headers.get('x-consul-index')), body: JSON.parse(text) };
      } catch {}
      this.#at++;
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  }

  put(path: string, body = ''): Promise<{ body: unknown }> {
    return this.ask(path, { method: 'PUT', body });
  }
}

/** Operations completed by all clients, so that the test can wait for progress. */
const done = { reads: 0, locks: 0 };
const mistakes: string[] = [];

async function readServices(at: number, over: AbortSignal): Promise<void> {
  const program = new Program(at);
  for (let last = 0; !over.aborted; done.reads++) {
    const { index, body } = await program.ask(`health/service/web?passing&index=${last}&wait=100ms`);
    if ((body as unknown[]).length === 0) mistakes.push(`an empty list at ${index}`);
    if (index < last) mistakes.push(`the index went from ${last} back to ${index}`);
    last = index;
  }
}

type Lock = { Session?: string }[];
const owners = new Set<number>();

async function shareLock(at: number, over: AbortSignal): Promise<void> {
  const program = new Program(at);
  const { ID: session } = (await program.put('session/create', '{"TTL":"1h","LockDelay":"0s"}')).body as { ID: string };
  while (!over.aborted) {
    if ((await program.put(`kv/lock?acquire=${session}`, `${at}`)).body !== true) {
      const { index, body } = await program.ask('kv/lock');
      if ((body as Lock)[0]!.Session !== undefined) await program.ask(`kv/lock?index=${index}&wait=1s`);
      continue;
    }
    owners.add(at);
    if (owners.size > 1) mistakes.push(`the lock has the owners ${[...owners].join(' and ')}`);
    const { body } = await program.ask('kv/lock');
    if ((body as Lock)[0]!.Session !== session) mistakes.push('the lock belongs to somebody else');
    owners.delete(at);
    await program.put(`kv/lock?release=${session}`, `${at}`);
    done.locks++;
  }
  await program.put(`session/destroy/${session}`);
}

it('clients never see an empty list, a decreasing index, or a lock with two owners', async () => {
  const over = new AbortController();
  const running = [
    ...Array.from({ length: READERS }, (_, at) => readServices(at, over.signal)),
    ...Array.from({ length: CONTENDERS }, (_, at) => shareLock(at, over.signal)),
  ];
  const progress = async (): Promise<void> => {
    const before = { ...done };
    await eventually('all go on', () => done.reads >= before.reads + 5 * READERS && done.locks >= before.locks + 5);
  };
  await progress();
  for (let kill = 0; kill < KILLS; kill++) {
    const agent = agents[kill % agents.length]!;
    await agent.actor.end('SIGKILL');
    await progress();
    agent.actor = launch(agent.name, new URL(agent.url).port);
    await eventually('the agent is back', () => isReady(agent));
    await progress();
  }
  over.abort();
  await Promise.all(running);
  expect(mistakes).toEqual([]);
  const { body } = await new Program(0).ask('health/service/web?passing');
  expect(body).toHaveLength(2);
}, 180_000);
