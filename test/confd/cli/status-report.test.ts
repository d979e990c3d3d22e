import { expect, it, onTestFinished } from 'vitest';
import { Monitor } from '../../../confd/cli/monitor.ts';

it('shows messages only to local callers', async () => {
  const monitor = new Monitor();
  const error = { stage: 'check', message: 'bad line: password=hunter2' } as const;
  monitor.watch({
    status: () => [{ resource: 'a.toml', dest: '/a', state: 'failed', revision: 1, error, nextRetryMs: undefined }],
    definitionErrors: [{ file: 'b.toml', message: 'unexpected hunter2' }],
    trouble: 'an include file was rejected: hunter2',
    freshness: { state: 'stale', cause: 'failed', reason: 'cannot parse hunter2', confirmedAt: undefined },
    isDefined: true,
  });
  const { port, close } = await monitor.listen('127.0.0.1:0');
  onTestFinished(close);
  const get = async (path: string, headers = {}) =>
    (await fetch(`http://127.0.0.1:${port}${path}`, { headers })).text();
  const remote = { 'x-forwarded-for': '10.0.0.8' };
  for (const path of ['/status', '/health', '/health?verbose']) expect(await get(path)).toContain('hunter2');
  for (const path of ['/status', '/health', '/health?verbose', '/ready', '/metrics'])
    expect(await get(path, remote)).not.toContain('hunter2');
  expect(JSON.parse(await get('/status', remote)).resources).toMatchObject([
    { state: 'failed', error: { stage: 'check' } },
  ]);
});

it.each(['render', 'guard', 'check', 'write', 'reload'] as const)("warns if a proxy's %s fails", async (stage) => {
  const monitor = new Monitor();
  const proxyFiles: string[] = [];
  const error = { stage, message: 'hunter2' };
  monitor.watch({
    status: () => [{ resource: 'a.toml', dest: '/a', state: 'failed', revision: 1, error, nextRetryMs: undefined }],
    definitionErrors: [],
    proxyFiles,
    isDefined: true,
  });
  const { port, close } = await monitor.listen('127.0.0.1:0');
  onTestFinished(close);
  const get = async (headers = {}) => (await fetch(`http://127.0.0.1:${port}/health`, { headers })).text();
  expect(await get()).not.toContain('warning');
  proxyFiles.push('/a');
  expect(await get()).toContain(`cannot update the proxy's routes (${stage} failed): hunter2`);
  expect(await get({ 'x-forwarded-for': '10.0.0.8' })).toMatch(/^(?!.*hunter2).*cannot update/s);
});
