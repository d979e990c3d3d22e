import { chmod, readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import type { RendererOptions } from '../../../confd/render/renderer-options.ts';
import type { PublishedTemplate } from '../../../model/renderer-report.ts';
import { RendererFixture } from '../renderer-fixture.ts';

const formatResource = (dest: string, src = 'main') =>
  `[template]\nsrc = "${src}"\ndest = "OUT/${dest}"\nkeys = ["/db"]\n`;
const TYPO = '[template\n';

describe('a resource file that is invalid when the renderer starts', () => {
  const fixture = new RendererFixture();
  const runOnce = (options: Partial<RendererOptions> = {}) =>
    fixture.createRenderer(options).once(new AbortController().signal);
  const findCopy = async () => {
    const directory = join(fixture.directory, '.state/targets');
    return join(directory, (await readdir(directory)).find((name) => name.endsWith('.resources.json'))!);
  };

  beforeEach(async () => {
    await fixture.put({ '/db/password': 'old' });
    await fixture.writeTemplate('main', '{{getv "/db/password"}}');
    await fixture.writeResource('r', formatResource('f'));
    expect(await runOnce()).toBe(0);
    await fixture.put({ '/db/password': 'new' });
  });

  it('keeps its last valid version, and is reported with its prefixes until it is fixed', async () => {
    await fixture.writeResource('r', TYPO);
    let published: readonly PublishedTemplate[] = [];
    const update = (read: () => readonly PublishedTemplate[]) => {
      published = read();
    };
    const renderer = fixture.start({ publisher: { withOutput: false, update } });
    await expect.poll(() => fixture.read('f')).toBe('new');
    expect(published).toMatchObject([{ resource: 'r.toml', state: 'failed', prefixes: ['/db'] }]);
    await fixture.writeResource('other', formatResource('g'));
    await expect.poll(() => fixture.read('g')).toBe('new');
    await fixture.put({ '/db/password': 'newer' });
    await expect.poll(() => fixture.read('f')).toBe('newer');
    await fixture.writeResource('r', formatResource('f'));
    await expect.poll(() => renderer.definitionErrors).toEqual([]);
  });

  it.each([TYPO, ''])('keeps that version over several runs: %j', async (text) => {
    await fixture.writeResource('r', text);
    for (const password of ['second', 'third']) {
      await fixture.put({ '/db/password': password });
      expect([await runOnce(), fixture.read('f')]).toEqual([1, password]);
    }
  });

  it('does not revive a file that was deleted in between', async () => {
    await rm(join(fixture.directory, 'conf.d/r.toml'));
    expect([await runOnce(), fixture.read('f')]).toEqual([0, 'old']);
    await fixture.writeResource('r', TYPO);
    expect([await runOnce(), fixture.read('f')]).toEqual([1, 'old']);
  });

  it('leaves its destination to a valid file', async () => {
    await fixture.writeResource('r', TYPO);
    await fixture.writeTemplate('successor', 'successor');
    await fixture.writeResource('s', formatResource('f', 'successor'));
    expect([await runOnce(), fixture.read('f')]).toEqual([1, 'successor']);
  });

  it('does not use a version that was only previewed', async () => {
    await fixture.writeResource('r', formatResource('g'));
    await runOnce({ noop: true });
    await fixture.writeResource('r', TYPO);
    await runOnce();
    expect([fixture.read('f'), fixture.read('g')]).toEqual(['new', undefined]);
  });

  it('has a private copy, which is ignored if others can write to it', async () => {
    const copy = await findCopy();
    expect((await stat(copy)).mode & 0o777).toBe(0o600);
    await chmod(copy, 0o666);
    await fixture.writeResource('r', TYPO);
    expect([await runOnce(), fixture.read('f')]).toEqual([1, 'old']);
  });
});
