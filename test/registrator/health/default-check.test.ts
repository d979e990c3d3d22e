import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { silentLogger } from '../../../lib/log/log.ts';
import { buildInstanceStatus, formatState } from '../../../model/fleet/instance-status.ts';
import { buildServiceStatus, describeService } from '../../../model/fleet/service-status.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { parseInstanceRecord, serializeInstance } from '../../../model/services/layout.ts';
import { gatherServices } from '../../../registrator/agent/service-collector.ts';
import type { AgentService } from '../../../registrator/service/service.ts';
import { createApiSources } from '../../../registrator/sources/api/sources.ts';
import { freePort } from '../../support/ports.ts';

const POLL_OPTIONS = { timeout: 30_000 };

async function listen(port: number, host = '127.0.0.1') {
  const server = createServer((socket) => socket.resume()).listen(port, host);
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return server;
}

/** Returns a function that reads the instance. */
async function register(source: string, definition: object): Promise<() => AgentService> {
  const files = await mkdtemp(join(tmpdir(), 'roster-default-check-'));
  const service = { name: 'web', ip: '127.0.0.1', ...definition };
  if (source === 'a file') await writeFile(join(files, 'web.json'), JSON.stringify({ service: [service] }));
  const api = createApiSources(undefined, false);
  const agent = gatherServices({ hostname: 'h1', files, api }, silentLogger, () => {});
  onTestFinished(async () => {
    await agent.close();
    await rm(files, { recursive: true });
  });
  await agent.ready;
  if (source === 'the API') await api.registrations.register('api', service);
  return () => [...agent.state.services().values()][0]!;
}

/** Returns the states of the instance and of its service, as operators see them. */
function show(service: AgentService): string[] {
  const record = parseInstanceRecord(`web/${service.id}`, serializeInstance('json', service)!);
  if (record instanceof InvalidRecord) throw new Error(record.reason);
  const { name, id } = service;
  const status = buildInstanceStatus(service, [{ kind: 'instance', name, id, key: id, lease: '1', record }])!;
  return [formatState(status), describeService(buildServiceStatus(name, [status]))];
}

it.each(['a file', 'the API'])('serves an instance with routes from %s only while it listens', async (source) => {
  const port = await freePort();
  const read = await register(source, { port, routes: ['shop.example.com'] });
  expect(read().state).not.toBe('up');
  const server = await listen(port);
  await expect.poll(() => show(read()), POLL_OPTIONS).toEqual(['healthy', 'healthy']);
  server.close();
  await expect.poll(() => read().failures?.[0]?.output, POLL_OPTIONS).toBe(`connection refused on port ${port}`);
});

it.each(['a file', 'the API'])('does not probe an instance without routes from %s', async (source) => {
  const service = (await register(source, { port: await freePort() }))();
  expect([service.state, service.checks ?? [], show(service)]).toEqual(['up', [], ['unchecked', 'unchecked']]);
});

it('does not probe an instance that has only TCP routes', async () => {
  const service = (await register('a file', { port: await freePort(), routes: ['tcp:3306'] }))();
  expect([service.state, service.checks ?? []]).toEqual(['up', []]);
});

it.runIf(process.platform === 'linux')('serves an instance as unchecked until the agent can reach it', async () => {
  const port = await freePort();
  await listen(port, '127.0.0.2');
  const read = await register('a file', { port, routes: ['shop.example.com'] });
  expect(show(read())).toEqual(['unchecked', 'unchecked']);
  await listen(port);
  await expect.poll(() => show(read()), POLL_OPTIONS).toEqual(['healthy', 'healthy']);
});
