import { appendFile, writeFile } from 'node:fs/promises';
import { describe, expect, it } from 'vitest';
import { formatStatusTable } from '../../../confd/cli/status-command.ts';
import { listLogFiles } from '../../../confd/reload/nginx/log.ts';
import { READ_BYTES_MAX, tailFile } from '../../../confd/reload/observe/log-tail.ts';
import { LoggedErrors, QUOTED_LINE_LENGTH_MAX, QUOTED_LINES_MAX } from '../../../confd/reload/observe/observation.ts';
import { isReloadConfirmed } from '../../../model/renderer-report.ts';
import { parseResourcesWithSchema } from '../../packaging/docgen/fields/schemas.ts';
import { RendererFixture } from '../renderer-fixture.ts';

const fixture = new RendererFixture();

describe('confirm_reload', () => {
  const parse = (fields: string) =>
    parseResourcesWithSchema('a.toml', `[template]\nsrc = "a"\ndest = "/a"\n${fields}`, {
      templateDir: '/',
      prefix: '',
      prefixMode: 'replace',
    })[0]!.reload.confirmation;

  it('finds nginx at /run/nginx.pid by default', () => {
    expect(parse('reload_cmd = "x"\nconfirm_reload = "nginx"')).toEqual({
      kind: 'nginx',
      location: { kind: 'pidFile', path: '/run/nginx.pid' },
    });
  });

  it.each([
    ['confirm_reload = "nginx"', 'confirm_reload: requires a reload method'],
    ['reload_cmd = "x"\nconfirm_reload = "apache"', 'confirm_reload: Invalid option'],
    ['reload_cmd = "x"\nconfirm_reload = "haproxy"', 'requires haproxy_socket'],
    ['reload_pid_file = "x"\nconfirm_reload = "status"', 'requires reload_cmd or reload_url'],
    ['reload_cmd = "x"\nnginx_pid_file = "x"', 'nginx_pid_file: requires'],
    ['reload_container = "x"\nconfirm_reload = "nginx"\nnginx_pid_file = "x"', 'nginx_pid_file: requires'],
  ])('rejects %j', (fields, message) => expect(() => parse(fields)).toThrow(message));

  it.each([
    ['', undefined],
    ['reload_cmd = "true"', false],
    ['reload_cmd = "true"\nprobe_cmd = "true"', true],
    ['reload_cmd = "true"\nconfirm_reload = "status"', true],
  ])('given %j, reports reloadConfirmed as %s', async (fields, expected) => {
    await fixture.writeTemplate('x', 'x');
    await fixture.writeResource('x', `[template]\nsrc = "x"\ndest = "OUT/x"\n${fields}`);
    const renderer = fixture.start();
    await expect.poll(() => renderer.status()[0]?.state).toBe('in sync');
    const resources = renderer.status();
    expect(resources[0]!.reloadConfirmed).toBe(expected);
    const table = formatStatusTable({ revision: 1, resources, files: [], readers: {} }, 0);
    expect(table.includes('reload sent, not confirmed')).toBe(expected === false);
  });

  it('keeps a multi-line error in one row of the status table', () => {
    const error = { stage: 'reload', message: 'one\n  two' } as const;
    const resource = { resource: 'x', dest: '/x', state: 'failed', revision: 1, error, nextRetryMs: 0 } as const;
    expect(formatStatusTable({ revision: 1, resources: [resource], files: [], readers: {} }, 0)).toMatch(
      /reload: one two\n$/,
    );
  });

  it('ignores a confirmation record for a different version, and removes the record along with its file', async (context) => {
    const once = (syncOnly = false) => fixture.createRenderer({ syncOnly }).once(context.signal);
    const fields = 'for_each = "/app"\nreload_cmd = "true"\nconfirm_reload = "status"';
    await fixture.writeResource('x', `[template]\nsrc = "x"\ndest = "OUT/{{name}}"\n${fields}`);
    await fixture.writeTemplate('x', '{{.Value}}');
    await fixture.put({ '/app/a': '1' });
    await once();
    await once();
    expect(fixture.reloads).toHaveLength(1);
    await fixture.put({ '/app/a': '2' });
    await once(true);
    await once();
    expect(fixture.reloads).toHaveLength(2);
    await fixture.client.delete('/app/a');
    await once();
    expect((await fixture.listFiles()).filter((name) => !name.startsWith('.roster-files'))).toEqual([]);
  });

  it('treats a reload as unconfirmed unless the report confirms it', () => {
    const report = { resource: 'x', prefixes: [], state: 'ok', reloads: 1 } as const;
    expect([report, { ...report, reload: 'true' }].map(isReloadConfirmed)).toEqual([undefined, false]);
  });
});

describe("a proxy's log", () => {
  it('is tailed in whole lines, and tailing continues after an oversized line', async () => {
    const path = fixture.outPath('log');
    await writeFile(path, 'old\n');
    const tail = (await tailFile(path))!;
    await appendFile(path, 'one\ntw');
    expect(await tail()).toEqual(['one']);
    await appendFile(path, `o\n${'x'.repeat(READ_BYTES_MAX)}y\nthree\n`);
    expect([await tail(), await tail(), await tail()]).toEqual([['two'], [], ['y', 'three']]);
    expect(await tailFile('/dev/null')).toBeUndefined();
  });

  it('is quoted with limits on line count and length', () => {
    const errors = new LoggedErrors();
    for (let line = 0; line < 100; line++) errors.add(`${line} ${'x'.repeat(1_000)}`);
    const lines = errors.toFailure('').output.split('\n');
    expect(lines.map(({ length }) => length)).toEqual(Array(QUOTED_LINES_MAX).fill(QUOTED_LINE_LENGTH_MAX));
    expect(lines.at(-1)).toMatch(/^99 /);
  });

  it("is located from nginx's command line and configuration", async () => {
    await writeFile(fixture.outPath('main.conf'), '# error_log /off;\nerror_log logs/error.log warn;');
    const title = `nginx: master process nginx -p ${fixture.outPath('')} -c main.conf -e /early -g error_log /main;`;
    expect(await listLogFiles(title)).toEqual(['/early', '/main', fixture.outPath('logs/error.log')]);
    await writeFile(
      fixture.outPath('main.conf'),
      Array.from({ length: 100 }, (_, index) => `error_log /${index};`).join(''),
    );
    expect(await listLogFiles(title)).toHaveLength(8);
  });
});
