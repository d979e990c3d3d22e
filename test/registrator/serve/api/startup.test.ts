/** Tests requests that arrive while a restarted agent is still loading its services. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import type { Sink } from '../../../../registrator/service/sink.ts';
import type { Source } from '../../../../registrator/sources/source.ts';
import { type EmbeddedStore, startEmbedded } from '../../../support/embedded.ts';
import { type ApiAgentOptions, startApiAgent } from './agent.ts';

let store: EmbeddedStore;
beforeAll(async () => {
  store = await startEmbedded();
});
afterAll(() => store?.stop());

async function start(options: Partial<ApiAgentOptions>) {
  const agent = await startApiAgent({ endpoint: store.endpoint, ...options });
  onTestFinished(() => agent.stop());
  return agent;
}

const createSource = (start: (sink: Sink) => void): Source => ({ name: 'slow', start, close: async () => {} });

it('applies requests to the saved registrations, however long the restore takes', async () => {
  const stateDir = await mkdtemp(join(tmpdir(), 'roster-startup-'));
  onTestFinished(() => rm(stateDir, { recursive: true }));
  const first = await startApiAgent({ endpoint: store.endpoint, stateDir });
  const names = [...Array.from({ length: 30 }, (_, i) => `other${i}`), 'parked', 'sick', 'stopped'];
  const register = (Name: string) =>
    first.ask('PUT', '/v1/agent/service/register', { Name, Port: 80, Check: { TTL: '1h', Status: 'passing' } });
  await Promise.all(names.map(register));
  await first.stop({ kind: 'restart' });

  const { ask } = await start({ stateDir, gatherMs: 0 });
  const [services, checks, native, ...others] = await Promise.all([
    ask('GET', '/v1/agent/services'),
    ask('GET', '/v1/agent/checks'),
    ask('GET', '/services'),
    ask('GET', '/v1/agent/health/service/name/other29'),
    ask('PUT', '/v1/agent/service/deregister/stopped'),
    ask('PUT', '/v1/agent/check/fail/service:sick'),
    ask('PUT', '/v1/agent/service/maintenance/parked?enable=true'),
  ]);
  for (const { text } of [services, checks, native]) expect(text).toContain('parked');
  expect(others.map(({ status }) => status)).toEqual([200, 200, 200, 200]);
});

it('waits for the other sources, but responds to probes in the meantime', async () => {
  let sink: Sink | undefined;
  const { ask } = await start({
    sources: [createSource((target) => (sink = target))],
    gatherMs: 60_000,
    ttlSeconds: 180,
  });
  const maintenance = ask('PUT', '/services/web/a/maintenance');
  expect((await ask('GET', '/health')).status).toBe(200);
  sink!.set('web', [
    { name: 'web', id: 'a', ip: '10.0.0.7', port: 80, protocol: 'tcp', state: 'up', tags: [], attrs: {}, origin: 'x' },
  ]);
  sink!.ready();
  expect((await maintenance).status).toBe(200);
});

it('accepts registrations even if a source never reports', async () => {
  const { ask } = await start({ sources: [createSource(() => {})], gatherMs: 10 });
  expect((await ask('PUT', '/v1/agent/service/register', { Name: 'db', Port: 80 })).status).toBe(200);
});
