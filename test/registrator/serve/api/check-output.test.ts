import { expect, it, onTestFinished } from 'vitest';
import { parseLayout } from '../../../../registrator/layouts/layouts.ts';
import { startRoster } from '../../../support/roster.ts';
import { startApiAgent } from './agent.ts';

it("shows a command's output only to local callers", async () => {
  const store = await startRoster();
  onTestFinished(() => store.stop());
  const options = { layouts: [parseLayout('json')], enableDiscovery: true, allowCommands: true };
  const agent = await startApiAgent({ endpoint: store.endpoint, ...options });
  onTestFinished(() => agent.stop());
  const command = ['sh', '-c', 'echo hunter2; exit 2'];
  const check = { Args: command, Interval: '1s' };
  await agent.ask('POST', '/services', { name: 'native', id: 'n', port: 80, check: { command } });
  await agent.ask('PUT', '/v1/agent/service/register', { Name: 'web', Port: 81, Check: check });
  await agent.ask('PUT', '/v1/agent/check/register', { Name: 'disk', ...check });
  const get = async (path: string, headers = {}) => (await agent.ask('GET', path, undefined, headers)).text;
  const paths = ['/services', '/services/native/n', '/v1/agent/checks', '/v1/agent/health/service/id/web'];
  for (const path of paths) await expect.poll(() => get(path), { timeout: 20_000 }).toContain('hunter2');
  await expect.poll(() => get('/v1/health/service/web'), { timeout: 20_000 }).toContain('"disk"');
  const stored = await (await fetch(`http://${store.endpoint}/kv//catalog/web/?prefix`)).text();
  expect([stored.includes('disk'), stored.includes('hunter2')]).toEqual([true, false]);
  for (const path of [...paths, '/v1/health/service/web', '/v1/health/state/any', '/v1/health/node/h1', '/metrics'])
    expect(await get(path, { 'x-forwarded-for': '10.0.0.8' }), path).not.toContain('hunter2');
});
