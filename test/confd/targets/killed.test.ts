import { rm, writeFile } from 'node:fs/promises';
import { describe, expect, it } from 'vitest';
import { TestProcess } from '../../e2e/discovery/harness.ts';
import { rosterMain } from '../../support/roster.ts';
import { RendererFixture } from '../renderer-fixture.ts';

describe('a killed renderer', () => {
  const fixture = new RendererFixture();

  it('completes the change after a restart, whether the file was only staged or already replaced', async () => {
    const start = () =>
      new TestProcess(process.execPath, [
        rosterMain,
        'confd',
        '--watch',
        '--confdir',
        fixture.directory,
        '--node',
        fixture.endpoint,
      ]);
    await fixture.put({ '/app/a': '1' });
    await fixture.writeTemplate('x', 'a={{getv "/app/a"}}');
    await fixture.writeResource(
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
      await expect.poll(() => fixture.readLines('log')).toEqual(['a=1']);
      await writeFile(fixture.outPath('hold'), '');
      await fixture.put({ '/app/a': '2' });
      await expect.poll(() => fixture.readLines('checks')).toHaveLength(2);
      await renderer.kill('SIGKILL');
      expect(fixture.read('x')).toBe('a=1');
      await rm(fixture.outPath('hold'));

      renderer = start();
      await expect.poll(() => fixture.readLines('log')).toEqual(['a=1', 'a=2']);
      // The next reload is not due for an hour, so the file is replaced but its reload stays pending.
      await fixture.put({ '/app/a': '3' });
      await expect.poll(() => fixture.read('x')).toBe('a=3');
      await renderer.kill('SIGKILL');
      expect(fixture.readLines('log')).toEqual(['a=1', 'a=2']);

      renderer = start();
      await expect.poll(() => fixture.readLines('log')).toEqual(['a=1', 'a=2', 'a=3']);
      await expect.poll(() => fixture.listFiles()).not.toContain('.x.roster-pending');
    } finally {
      await renderer.kill('SIGKILL');
    }
  });
});
