import { describe, expect, it } from 'vitest';
import { RendererFixture } from '../renderer-fixture.ts';

const RESOURCE_COUNT = 20;

describe('a change', () => {
  const fixture = new RendererFixture();

  it('renders only the templates that read the key, and none if the value is unchanged', async () => {
    const runs: string[] = [];
    for (let i = 0; i < RESOURCE_COUNT; i++) {
      await fixture.put({ [`/svc/s${i}/a`]: '1' });
      await fixture.writeTemplate(`t${i}`, `{{range getvs "/svc/s${i}/*"}}{{.}} {{end}}`);
      await fixture.writeResource(`r${i}`, `[template]\nsrc = "t${i}"\ndest = "OUT/f${i}"\nkeys = ["/svc"]`);
    }
    const renderer = fixture.start({ hooks: { onRun: (dest) => void runs.push(dest) } });
    await expect.poll(() => renderer.status().filter(({ state }) => state === 'in sync').length).toBe(RESOURCE_COUNT);
    runs.length = 0;
    for (let i = 0; i < RESOURCE_COUNT; i++) await fixture.put({ [`/svc/s${i}/a`]: '1' });
    await fixture.put({ '/svc/s7/a': '2' });
    await expect.poll(() => fixture.read('f7')).toBe('2 ');
    expect(runs).toEqual([fixture.outPath('f7')]);
  });
});
