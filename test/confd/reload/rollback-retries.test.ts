import { rm } from 'node:fs/promises';
import { describe, expect, it } from 'vitest';
import { REJECTION_BACKOFF_MS_MIN } from '../../../confd/reload/rejections.ts';
import type { Renderer } from '../../../confd/render/renderer.ts';
import { RendererFixture } from '../renderer-fixture.ts';

describe('retries after a rollback', () => {
  const fixture = new RendererFixture();
  const NAMES = ['a', 'b', 'c'];
  const RELOAD = 'v=$(cat OUT/a),$(cat OUT/b),$(cat OUT/c); echo $v >> OUT/log; ! echo $v | grep -q bad';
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

  describe.each([
    ['', []],
    [' after a failed correction', ['bad2,1,1', '1,1,1']],
  ])('of a shared reload%s', (_name, failedCorrection) => {
    it.each([
      ['corrected', () => change('2,2,1'), ['2,1,1', '2,2,1']],
      ['reverted', () => change('1,2,1'), ['1,2,1']],
      ['removed', () => rm(readStatus('a').resource), ['1,2,1']],
    ])('applies the good change once the bad resource is %s', async (_action, correct, reloads) => {
      await start();
      await change('bad,2,1');
      await untilRolledBack('b');
      if (failedCorrection.length > 0) await change('bad2,2,1');
      await untilReloads('bad,2,1', '1,1,1', ...failedCorrection);
      await correct();
      await untilInSync('b');
      await untilReloads('bad,2,1', '1,1,1', ...failedCorrection, ...reloads);
    });
  });

  it('retries once for each resource that recovers, and not for its later changes', async () => {
    await start();
    const reloads: string[] = [];
    for (const [values, ...expected] of [
      ['bad,bad,2', 'bad,bad,2', '1,1,1'],
      ['2,bad,2', '2,1,1', '2,bad,2', '2,1,1'],
      ['3,bad,2', '3,1,1'],
      ['3,1,2', '3,1,2'],
    ]) {
      await change(values!);
      reloads.push(...expected);
      await untilReloads(...reloads);
    }
    await untilInSync('c');
  });

  it('applies a key change that was rolled back with a bad template edit', async () => {
    await start({ waitMinMs: 1_000, waitMaxMs: 1_000 });
    await Promise.all([fixture.writeTemplate('a', 'bad'), change('2,2,1')]);
    await expect.poll(() => readStatus('a').state).toBe('failed');
    await expect.poll(() => fixture.readLines('log').at(-1)).toBe('2,2,1');
    await untilInSync('b');
  });

  it('says that another resource may have caused the failure', async () => {
    await start();
    await change('bad,2,1');
    await untilRolledBack('b');
    expect(readStatus('b').error?.message).toContain('2 changed resources shared this reload');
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
    expect(readStatus('a').nextRetryMs).toBeGreaterThanOrEqual(startMs + REJECTION_BACKOFF_MS_MIN);
    expect(readStatus('a').nextRetryMs).toBeLessThanOrEqual(Date.now() + REJECTION_BACKOFF_MS_MIN);
  });
});
