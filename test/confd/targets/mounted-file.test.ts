/** Tests a bind-mounted destination, as Docker creates for single files. */
import { chmodSync, chownSync, statSync, writeFileSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { TestProcess } from '../../e2e/discovery/harness.ts';
import { requireNamespaces } from '../../support/namespaces.ts';
import { rosterMain } from '../../support/roster.ts';
import { RendererFixture } from '../renderer-fixture.ts';

const fixture = new RendererFixture();
const WARNING = /cannot change the mode or owner/g;

it.for([
  { name: 'applies the mode and owner', from: 0, to: 1234, wrapper: [], mode: 0o600, warnings: 0 },
  {
    name: 'warns once if it may not change the mode',
    from: 1234,
    to: 0,
    wrapper: ['setpriv', '--bounding-set=-fowner,-chown'],
    mode: 0o666,
    warnings: 1,
  },
])('$name, and reloads only when the content changes', async ({ from, to, wrapper, mode, warnings }, context) => {
  requireNamespaces(context, 'mount');
  const source = fixture.outPath('source');
  for (const path of [source, fixture.outPath('file')]) writeFileSync(path, '');
  chmodSync(source, 0o666);
  chownSync(source, from, 0);
  await fixture.put({ '/app/a': '1' });
  await fixture.writeTemplate('file', '{{getv "/app/a"}}');
  const resource = `[template]\nsrc = "file"\nkeys = ["/app"]\n`;
  await fixture.writeResource(
    'file',
    `${resource}dest = "OUT/file"\nmode = "0600"\nuid = ${to}\nreload_cmd = "echo x >> OUT/reloads"`,
  );
  await fixture.writeResource('witness', `${resource}dest = "OUT/witness"`);
  const mount = [
    '--mount',
    'sh',
    '-c',
    'mount --bind "$1" "$2" && shift 2 && exec "$@"',
    'sh',
    source,
    fixture.outPath('file'),
  ];
  const flags = ['--watch', '--interval', '1', '--confdir', fixture.directory, '--node', fixture.endpoint];
  const renderer = new TestProcess('unshare', [...mount, ...wrapper, process.execPath, rosterMain, 'confd', ...flags]);
  onTestFinished(() => renderer.kill('SIGKILL'));
  const pollOptions = { interval: 20, timeout: 30_000 };
  await expect
    .poll(() => [fixture.read('witness'), fixture.readLines('reloads').length], pollOptions)
    .toEqual(['1', 1]);
  // Only the periodic check restores an edited file. Two rounds guarantee that one check has completed, because the
  // second starts after the first ends.
  for (let round = 0; round < 2; round++) {
    writeFileSync(fixture.outPath('witness'), 'edited');
    await expect.poll(() => fixture.read('witness'), pollOptions).toBe('1');
  }
  expect(fixture.readLines('reloads')).toHaveLength(1);
  await fixture.put({ '/app/a': '2' });
  await expect.poll(() => [fixture.read('source'), fixture.readLines('reloads').length], pollOptions).toEqual(['2', 2]);
  await renderer.kill('SIGTERM');
  expect([statSync(source).mode & 0o777, statSync(source).uid]).toEqual([mode, 1234]);
  expect(renderer.stderr.match(WARNING) ?? []).toHaveLength(warnings);
});
