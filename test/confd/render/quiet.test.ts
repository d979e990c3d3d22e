import { describe, expect, it } from 'vitest';
import { Workshop } from '../workshop.ts';

const RESOURCES = 20;

describe('a change', () => {
  const shop = new Workshop();

  it('renders only the templates that read the key, and none if the value is unchanged', async () => {
    const runs: string[] = [];
    for (let i = 0; i < RESOURCES; i++) {
      await shop.put({ [`/svc/s${i}/a`]: '1' });
      await shop.template(`t${i}`, `{{range getvs "/svc/s${i}/*"}}{{.}} {{end}}`);
      await shop.resource(`r${i}`, `[template]\nsrc = "t${i}"\ndest = "OUT/f${i}"\nkeys = ["/svc"]`);
    }
    const renderer = shop.start({ hooks: { onRun: (dest) => void runs.push(dest) } });
    await expect.poll(() => renderer.status().filter(({ state }) => state === 'in sync').length).toBe(RESOURCES);
    runs.length = 0;
    for (let i = 0; i < RESOURCES; i++) await shop.put({ [`/svc/s${i}/a`]: '1' });
    await shop.put({ '/svc/s7/a': '2' });
    await expect.poll(() => shop.read('f7')).toBe('2 ');
    expect(runs).toEqual([shop.out('f7')]);
  });
});
