import { describe, expect, it } from 'vitest';
import { RendererFixture } from '../renderer-fixture.ts';

describe('more resources than start in one turn of the event loop', () => {
  const fixture = new RendererFixture();

  it('renders each, and reloads a shared service once', async () => {
    const alone = Array.from({ length: 150 }, (_, index) => `m${index}`);
    // The first and the last resource file share a reload.
    const shared = ['a', 'z'];
    await fixture.writeTemplate('t', '{{range getvs "/*/*"}}{{.}}{{end}}');
    for (const name of [...alone, ...shared]) {
      const reload = shared.includes(name) ? 'reload_cmd = "echo r >> OUT/log"' : '';
      await fixture.put({ [`/${name}/key`]: name });
      await fixture.writeResource(
        name,
        `[template]\nsrc = "t"\ndest = "OUT/${name}"\nkeys = ["/${name}"]\n${reload}\n`,
      );
    }
    fixture.start();
    await expect.poll(() => fixture.listFiles()).toEqual([...alone, ...shared, 'log'].sort());
    for (const name of [...alone, ...shared]) expect(fixture.read(name)).toBe(name);
    await expect.poll(() => fixture.reloads.map(({ dests }) => dests.length)).toEqual([2]);
  });
});
