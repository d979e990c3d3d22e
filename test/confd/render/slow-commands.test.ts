import { rm, writeFile } from 'node:fs/promises';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { silentLogger } from '../../../lib/log/log.ts';
import type { PublishedTemplate } from '../../../model/renderer-report.ts';
import { RendererFixture } from '../renderer-fixture.ts';

describe('slow checks and reloads', () => {
  const fixture = new RendererFixture();
  /** Logs the step with the file's content, and runs for as long as that pair is blocked. */
  const step = (name: string, file: string) =>
    `v=$(cat ${file}); echo ${name}-$v >> OUT/log; while test -e OUT/blocked-${name}-$v; do sleep 0.02; done`;
  const block = (name: string) => writeFile(fixture.outPath(`blocked-${name}`), '');
  const unblock = (name: string) => rm(fixture.outPath(`blocked-${name}`));
  const untilStarted = (name: string) => expect.poll(() => fixture.readLines('log')).toContain(name);
  const table = (name: string) => `src = "${name}"\ndest = "OUT/${name}"\nkeys = ["/app"]\n`;
  const reload = `reload_cmd = "${step('reload', 'OUT/x')}; test $v != bad"\nrollback = true\n`;
  const resources = {
    staged: `[template]\n${table('x')}${reload}check_cmd = "${step('check', '{{src}}')}"`,
    'in-place': `${reload}check_cmd = "${step('check', 'OUT/x')}; test $v != invalid"\n[[template]]\n${table('x')}`,
  };
  let report: readonly PublishedTemplate[];

  async function start(resource: string, options = {}) {
    await fixture.put({ '/app/x': '1', '/app/y': '1', '/app/marker': '' });
    for (const name of ['x', 'y', 'marker']) await fixture.writeTemplate(name, `{{getv "/app/${name}"}}`);
    await fixture.writeResource('x', resource);
    await fixture.writeResource('z', `[template]\n${table('marker')}reload_cmd = "cp OUT/marker OUT/seen"`);
    const renderer = fixture.start({
      timing: { slowCheckWaitMs: 1, waitMinMs: 1 },
      publisher: {
        withOutput: false,
        update: (read) => {
          report = read();
        },
      },
      ...options,
    });
    await expect.poll(() => new Set(renderer.status().map(({ state }) => state))).toEqual(new Set(['in sync']));
    await rm(fixture.outPath('log'));
    return renderer;
  }

  /** Resolves once an independent resource has applied a later write, so the renderer has seen this one. */
  async function change(name: string, value: string) {
    await fixture.put({ [`/app/${name}`]: value, '/app/marker': name + value });
    await expect.poll(() => fixture.read('seen')).toBe(name + value);
  }

  afterEach(async () => {
    for (const name of await fixture.listFiles()) if (name.startsWith('blocked-')) await rm(fixture.outPath(name));
  });

  describe('with a slow check', () => {
    it.each([
      ['reloads a change once', '2', ['reload-2'], { reloads: 2 }],
      ['rolls back a failed change', 'bad', ['reload-bad', 'reload-1'], { state: 'failed' }],
    ])('%s before it checks the next one', async (_name, value, reloads, outcome) => {
      const renderer = await start(resources.staged);
      await Promise.all([block(`check-${value}`), block('check-3')]);
      await change('x', value);
      await untilStarted(`check-${value}`);
      await change('x', '3');
      await unblock(`check-${value}`);
      await untilStarted('check-3');
      expect(report[0]).toMatchObject(outcome);
      await change('x', '4');
      await unblock('check-3');
      await untilStarted('reload-4');
      await expect.poll(() => renderer.status()[0]?.state).toBe('in sync');
      const rest = ['check-3', 'reload-3', 'check-4', 'reload-4'];
      expect(fixture.readLines('log')).toEqual([`check-${value}`, ...reloads, ...rest]);
    });
  });

  it.each([
    ['a confirmed reload', `confirm_reload = "status"\n${resources['in-place']}`],
    ['a staged check', resources.staged],
  ])('does not wait for the service with %s', async (_name, resource) => {
    await start(resource, { timing: { unconfirmedReloadWaitMs: 3_600_000 } });
    await change('x', '2');
    await expect.poll(() => fixture.readLines('log')).toEqual(['check-2', 'reload-2']);
  });

  it('reports a failed reload while its rollback is still running', async () => {
    const warn = vi.fn();
    const renderer = await start(resources.staged, { log: { ...silentLogger, warn } });
    await block('reload-1');
    await change('x', 'bad');
    await untilStarted('reload-1');
    const message = expect.stringMatching(/ 1; rolling back$/);
    expect(renderer.status()[0]).toMatchObject({ state: 'failed', error: { stage: 'reload', message } });
    expect(report[0]).toMatchObject({ state: 'failed', error: message });
    expect(warn).toHaveBeenCalledWith(expect.anything(), 'rolling back after a failed reload');
    await unblock('reload-1');
    await expect.poll(() => renderer.status()[0]?.error?.message).toMatch(/; rolled back to the previous files$/);
    expect(fixture.failures).toHaveLength(1);
  });
});
