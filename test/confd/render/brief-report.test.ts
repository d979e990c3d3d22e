import { describe, expect, it } from 'vitest';
import type { PublishedTemplate } from '../../../model/renderer-report.ts';
import { RendererFixture } from '../renderer-fixture.ts';

describe('the default report of a failure', () => {
  const fixture = new RendererFixture();

  it.each([
    [
      'reload_cmd = "echo private; grep -q old OUT/f"',
      "reload: exit status 1; see the renderer's log; rolled back to the previous files",
    ],
    [
      'reload_cmd = "echo private; test ! -e OUT/../templates/down"',
      "reload: exit status 1; see the renderer's log; the previous files do not work either",
    ],
    [
      'reload_cmd = "true"\nprobe_cmd = "echo private; grep -q old OUT/f"\nprobe_cmd_timeout = "2s"',
      "reload: the post-reload probe failed: exit status 1; see the renderer's log; rolled back to the previous files",
    ],
  ])('says what failed and what became of the files: %s', async (fields, expected) => {
    await fixture.put({ '/a': 'old' });
    await fixture.writeTemplate('main', '{{getv "/a"}}');
    await fixture.writeResource('r', `[template]\nsrc = "main"\ndest = "OUT/f"\nkeys = ["/a"]\n${fields}`);
    let read = (): readonly PublishedTemplate[] => [];
    const update = (latest: typeof read) => {
      read = latest;
    };
    fixture.start({ publisher: { withOutput: false, isBrief: true, update } });
    await expect.poll(() => read()[0]?.state).toBe('ok');
    await fixture.writeTemplate('down', '');
    await fixture.put({ '/a': 'new' });
    await expect.poll(() => read()[0]?.error).toBe(expected);
  });

  it('names the for_each file that has failed', async () => {
    await fixture.put({ '/v/a': 'good', '/v/b': 'bad' });
    await fixture.writeTemplate('main', '{{.Value}}');
    const fields = 'src = "main"\ndest = "OUT/v-{{name}}"\nfor_each = "/v"\ncheck_cmd = "grep -q good {{src}}"';
    await fixture.writeResource('r', `[template]\n${fields}`);
    let read = (): readonly PublishedTemplate[] => [];
    const update = (latest: typeof read) => {
      read = latest;
    };
    fixture.start({ publisher: { withOutput: false, isBrief: true, update } });
    await expect
      .poll(() => read()[0]?.error)
      .toBe(`check: ${fixture.outPath('v-b')}: exit status 1; see the renderer's log`);
  });
});
