import { readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { runConfd } from '../../../confd/cli/cli.ts';
import { createRecordingLog } from '../../registrator/store.ts';
import { requirePeers } from '../../support/peers.ts';
import { RendererFixture } from '../renderer-fixture.ts';

describe('a rejected template edit after a restart', () => {
  const fixture = new RendererFixture();
  const list = (service: string) => `list:{{range service "${service}"}} {{.ID}}{{end}}`;
  const register = (service: string, id: string) => fixture.put({ [`/services/${service}/${id}`]: '10.0.0.1:80' });
  const listSaved = () => readdir(join(fixture.directory, '.state/targets')).catch(() => []);

  async function confd(...flags: string[]) {
    const printed: string[] = [];
    const log = createRecordingLog();
    const io = { environment: {}, client: fixture.client, log, print: (text: string) => void printed.push(text) };
    const code = await runConfd(['--confdir', fixture.directory, ...flags], new AbortController().signal, io);
    return { code, output: printed.join(''), lines: log.lines };
  }

  beforeEach(async () => {
    await register('web', 'a');
    await fixture.writeTemplate('x', list('web'));
    const commands = 'check_cmd = "! grep invalid {{src}}"\nreload_cmd = "! grep fatal OUT/x"';
    await fixture.writeResource('x', `[template]\nsrc = "x"\ndest = "OUT/x"\n${commands}`);
    expect(await confd('--onetime')).toMatchObject({ code: 0 });
  });

  const EDITS = [
    ['a misspelled service', list('wbe')],
    ['an empty file', ''],
    ['a syntax error', '{{range'],
    ['a missing key', '{{getv "/missing"}}'],
    ['a failed check', `invalid ${list('web')}`],
    ['a failed reload', `fatal ${list('web')}`],
  ];

  it.each(EDITS)('is still rejected for %s, and key changes reach the file', async (_name, edit) => {
    const running = fixture.start();
    await expect.poll(() => running.status()[0]?.state).toBe('in sync');
    await fixture.writeTemplate('x', edit);
    await expect.poll(() => running.status()[0]?.error?.message).toContain('still using the last working version');
    await fixture.stop();
    await register('web', 'b');
    const restarted = fixture.start();
    await expect.poll(() => [fixture.read('x'), restarted.status()[0]?.state]).toEqual(['list: a b', 'failed']);
    await fixture.client.delete('/services/web/a');
    await expect.poll(() => fixture.read('x')).toBe('list: b');
    await fixture.writeTemplate('x', `new ${list('web')}`);
    await expect.poll(() => [fixture.read('x'), restarted.status()[0]?.state]).toEqual(['new list: b', 'in sync']);
  });

  it.each(EDITS)('fails every --onetime run for %s, and key changes reach the file', async (_name, edit) => {
    await fixture.writeTemplate('x', edit);
    expect([(await confd('--onetime')).code, fixture.read('x')]).toEqual([1, 'list: a']);
    await register('web', 'b');
    expect([(await confd('--onetime')).code, fixture.read('x')]).toEqual([1, 'list: a b']);
  });

  it('keeps rejecting a misspelled service while the real one has no instances', async () => {
    await fixture.writeTemplate('x', `new ${list('wbe')}`);
    await confd('--onetime');
    await fixture.client.delete('/services/web/a');
    expect([(await confd('--onetime')).code, fixture.read('x')]).toEqual([1, 'list:']);
    expect(await confd('--check-config')).toMatchObject({ code: 1, output: expect.stringContaining('with "wbe"') });
    await register('wbe', 'c');
    expect([(await confd('--onetime')).code, fixture.read('x')]).toEqual([0, 'new list: c']);
    expect(await confd('--check-config')).toMatchObject({ code: 0 });
  });

  it('falls back to the included files that were accepted too', async () => {
    await fixture.writeTemplate('part', `é ${list('web')}`);
    await fixture.writeTemplate('x', '{{include "part" .}}');
    expect([(await confd('--onetime')).code, fixture.read('x')]).toEqual([0, 'é list: a']);
    await fixture.writeTemplate('part', list('wbe'));
    await register('web', 'b');
    expect([(await confd('--onetime')).code, fixture.read('x')]).toEqual([1, 'é list: a b']);
  });

  it("falls back to the user's template of a proxy", async (context) => {
    requirePeers(context, 'haproxy');
    await fixture.writeResource('x', '[template]\nsrc = "routes.tmpl"\ndest = "OUT/x"\nproxy = "haproxy"');
    await fixture.writeTemplate('routes.tmpl', `own ${list('web')}`);
    expect([(await confd('--onetime')).code, fixture.read('x')]).toEqual([0, 'own list: a']);
    await register('web', 'b');
    for (const edit of ['{{range', list('wbe')]) {
      await fixture.writeTemplate('routes.tmpl', edit);
      expect([(await confd('--onetime')).code, fixture.read('x')]).toEqual([1, 'own list: a b']);
    }
  });

  it('is applied with --allow-empty-services', async () => {
    await fixture.writeTemplate('x', list('wbe'));
    await confd('--onetime');
    expect([(await confd('--onetime', '--allow-empty-services')).code, fixture.read('x')]).toEqual([0, 'list:']);
  });

  it('fails --check-config if the file has become empty', async () => {
    await fixture.writeTemplate('x', '');
    expect(await confd('--check-config')).toMatchObject({ code: 1, output: expect.stringContaining('is now empty') });
  });

  it('does not fall back to a version that only a dry run has seen', async () => {
    await fixture.writeTemplate('x', `unchecked ${list('web')}`);
    await confd('--onetime', '--noop');
    await fixture.writeTemplate('x', '{{range');
    expect([(await confd('--onetime')).code, fixture.read('x')]).toEqual([1, 'list: a']);
  });

  it('renders with a damaged copy, and warns once without a usable state directory', async () => {
    for (const name of await listSaved()) await writeFile(join(fixture.directory, '.state/targets', name), '{"');
    expect(await confd('--onetime')).toMatchObject({ code: 0 });
    const { code, lines } = await confd('--onetime', '--state-dir', fixture.outPath('x'));
    expect([code, lines.filter((line) => line.startsWith('warn'))]).toEqual([
      0,
      [expect.stringContaining('cannot save')],
    ]);
  });

  it('removes the copy with its resource', async () => {
    const renderer = fixture.start();
    await expect.poll(() => renderer.status()[0]?.state).toBe('in sync');
    expect(await listSaved()).toHaveLength(2);
    await rm(join(fixture.directory, 'conf.d/x.toml'));
    await expect.poll(listSaved).toEqual([]);
  });
});
