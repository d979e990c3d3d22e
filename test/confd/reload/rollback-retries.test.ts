import { rm, writeFile } from 'node:fs/promises';
import { describe, expect, it } from 'vitest';
import { SLOW_BACKOFF } from '../../../confd/reload/backoff.ts';
import type { Renderer } from '../../../confd/render/renderer.ts';
import { RendererFixture } from '../renderer-fixture.ts';

describe('retries after a rollback', () => {
  const fixture = new RendererFixture();
  const NAMES = ['a', 'b', 'c'];
  const RELOAD =
    'v=$(cat OUT/a),$(cat OUT/b),$(cat OUT/c); echo $v >> OUT/log; while test -e OUT/blocked; do sleep 0.02; done; ! echo $v | grep -q bad';
  let renderer: Renderer;
  const readStatus = (name: string) => renderer.status().find(({ dest }) => dest === fixture.outPath(name))!;
  const untilInSync = (name: string) => expect.poll(() => readStatus(name).state).toBe('in sync');
  const untilRolledBack = (name: string) => expect.poll(() => readStatus(name).error?.message).toContain('rolled back');
  const untilReloads = (...reloads: string[]) => expect.poll(() => fixture.readLines('log')).toEqual(reloads);
  /** All resources read one key, so their changes always share a reload. */
  const change = (values: string) => fixture.put({ '/app/values': values });
  const buildTemplate = (index: number) => `{{index (split (getv "/app/values") ",") ${index}}}`;

  /** By default, no periodic retry runs during a test. */
  async function start(timing = {}) {
    await change('1,1,1');
    for (const [index, name] of NAMES.entries()) {
      await fixture.writeTemplate(name, buildTemplate(index));
      await fixture.writeResource(
        name,
        `[template]\nsrc = "${name}"\ndest = "OUT/${name}"\nkeys = ["/app"]\nreload_cmd = "${RELOAD}"\nrollback = true`,
      );
    }
    renderer = fixture.start({
      timing: { slowCheckWaitMs: 60_000, retryMinMs: 3_600_000, retryMaxMs: 3_600_000, ...timing },
    });
    await expect.poll(() => renderer.status().map(({ state }) => state)).toEqual(NAMES.map(() => 'in sync'));
    await rm(fixture.outPath('log'));
  }

  it('applies a valid change that shared its reload with a bad one, and reports only the bad one', async () => {
    await start();
    await change('bad,2,1');
    await untilReloads('bad,2,1', '1,1,1', 'bad,1,1', '1,1,1', '1,2,1');
    await untilInSync('b');
    expect(fixture.failures.map(({ dest }) => dest)).toEqual([fixture.outPath('a')]);
  });

  it('rolls back the bad file of a resource that is removed during its reload', async () => {
    await start();
    await writeFile(fixture.outPath('blocked'), '');
    await change('bad,1,1');
    await untilReloads('bad,1,1');
    await rm(readStatus('a').resource);
    await expect.poll(() => renderer.status()).toHaveLength(2);
    await rm(fixture.outPath('blocked'));
    await untilReloads('bad,1,1', '1,1,1');
  });

  it('tries a change again if it is reverted and then repeated', async () => {
    await start();
    await change('bad,1,1');
    await untilRolledBack('a');
    await change('1,1,1');
    await untilInSync('a');
    await change('bad,1,1');
    await untilRolledBack('a');
    await untilReloads('bad,1,1', '1,1,1', 'bad,1,1', '1,1,1');
  });

  it.each([
    ['a key', () => change('bad,1,1')],
    ['a template', () => fixture.writeTemplate('a', 'bad')],
  ])('announces no retry of %s before its backoff ends', async (_name, breakResource) => {
    await start({ retryMinMs: 10, retryMaxMs: 10 });
    const startMs = Date.now();
    await breakResource();
    await expect.poll(() => readStatus('a').nextRetryMs).toBeDefined();
    expect(readStatus('a').nextRetryMs).toBeGreaterThanOrEqual(startMs + SLOW_BACKOFF.minMs);
    expect(readStatus('a').nextRetryMs).toBeLessThanOrEqual(Date.now() + SLOW_BACKOFF.minMs);
  });
});
