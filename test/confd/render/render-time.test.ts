import { expect, it } from 'vitest';
import { RendererFixture } from '../renderer-fixture.ts';

const fixture = new RendererFixture();
const TEMPLATE = '{{datetime.UnixMilli}} {{getv "/app/a"}}';

it.each([
  ['a file', 'dest = "OUT/a"'],
  ['for_each', 'dest = "OUT/{{name}}"\nfor_each = "/app"'],
])('changes the time in %s after a restart only if something else has changed', async (_name, fields) => {
  await fixture.put({ '/app/a': '1' });
  await fixture.writeTemplate('x', TEMPLATE);
  await fixture.writeResource('x', `[template]\nsrc = "x"\nkeys = ["/app"]\nreload_cmd = "true"\n${fields}`);
  const renderOnce = async () => {
    expect(await fixture.createRenderer().once(new AbortController().signal)).toBe(0);
    return fixture.read('a')!;
  };
  const first = await renderOnce();
  expect(await renderOnce()).toBe(first);
  const renderer = fixture.start();
  await expect.poll(() => renderer.status().map(({ state }) => state)).toEqual(['in sync']);
  await fixture.stop();
  expect([fixture.read('a'), fixture.reloads.length]).toEqual([first, 1]);
  await fixture.put({ '/app/a': '2' });
  const second = await renderOnce();
  expect(Number.parseInt(second, 10)).toBeGreaterThan(Number.parseInt(first, 10));
  expect([await renderOnce(), fixture.reloads.length]).toEqual([second, 2]);
});
