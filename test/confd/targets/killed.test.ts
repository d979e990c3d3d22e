import { rm, writeFile } from 'node:fs/promises';
import { describe, expect, it } from 'vitest';
import { Actor } from '../../e2e/discovery/stage.ts';
import { rosterMain } from '../../support/roster.ts';
import { Workshop } from '../workshop.ts';

describe('a killed renderer', () => {
  const shop = new Workshop();

  it('completes the change after a restart, whether the file was only staged or already replaced', async () => {
    const start = () =>
      new Actor(process.execPath, [rosterMain, 'confd', '--watch', '--confdir', shop.folder, '--node', shop.endpoint]);
    await shop.put({ '/app/a': '1' });
    await shop.template('x', 'a={{getv "/app/a"}}');
    await shop.resource(
      'x',
      `[template]
src = "x"
dest = "OUT/x"
keys = ["/app"]
check_cmd = "echo c >> OUT/checks; while [ -e OUT/hold ]; do sleep 0.05; done"
reload_cmd = "cat OUT/x >> OUT/log; echo >> OUT/log"
min_reload_interval = "1h"
`,
    );
    let renderer = start();
    try {
      await expect.poll(() => shop.lines('log')).toEqual(['a=1']);
      await writeFile(shop.out('hold'), '');
      await shop.put({ '/app/a': '2' });
      await expect.poll(() => shop.lines('checks')).toHaveLength(2);
      await renderer.end('SIGKILL');
      expect(shop.read('x')).toBe('a=1');
      await rm(shop.out('hold'));

      renderer = start();
      await expect.poll(() => shop.lines('log')).toEqual(['a=1', 'a=2']);
      // The next reload is not due for an hour, so the file is replaced but its reload stays pending.
      await shop.put({ '/app/a': '3' });
      await expect.poll(() => shop.read('x')).toBe('a=3');
      await renderer.end('SIGKILL');
      expect(shop.lines('log')).toEqual(['a=1', 'a=2']);

      renderer = start();
      await expect.poll(() => shop.lines('log')).toEqual(['a=1', 'a=2', 'a=3']);
      await expect.poll(() => shop.files()).not.toContain('.x.roster-pending');
    } finally {
      await renderer.end('SIGKILL');
    }
  });
});
