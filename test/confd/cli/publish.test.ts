import { mkdir, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { type ConfdIo, runConfd } from '../../../confd/cli/cli.ts';
import { Publisher } from '../../../confd/cli/publisher.ts';
import { createExcerpt } from '../../../confd/targets/target-history.ts';
import { byteStringToUtf8 } from '../../../core/util/bytes.ts';
import { OUTPUT_BYTES_MAX, PUBLISHED_PREFIX, type PublishedTemplate } from '../../../model/renderer-report.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { createRecordingLog, startStore } from '../../registrator/store.ts';
import { RendererFixture } from '../renderer-fixture.ts';

describe('--publish', () => {
  const fixture = new RendererFixture();
  const time = expect.stringMatching(/^\d{4}-\d\d-\d\dT[\d:.]+Z$/);

  const readPublished = async (client = fixture.client) => {
    const { kvs } = await client.getPrefix(PUBLISHED_PREFIX);
    return Object.fromEntries(
      kvs.map(({ key, value }) => [
        byteStringToUtf8(key).slice(PUBLISHED_PREFIX.length),
        JSON.parse(Buffer.from(value).toString()) as PublishedTemplate,
      ]),
    );
  };

  /** Runs `roster confd` until the returned function is called. */
  const run = (argv: readonly string[], io: ConfdIo = {}) => {
    const stop = new AbortController();
    const args = ['-watch', '-confdir', fixture.directory, ...argv];
    const code = runConfd(args, stop.signal, { environment: {}, client: fixture.client, ...io });
    return async () => {
      stop.abort();
      expect(await code).toBe(0);
    };
  };

  const defineResource = async (name: string, template: string, extraFields = '') => {
    await fixture.writeTemplate(`${name}.hbs`, template);
    await fixture.writeResource(
      name,
      `[template]\nsrc = "${name}.hbs"\ndest = "OUT/${name}"\nkeys = ["/app"]\n${extraFields}`,
    );
  };

  it("publishes a template's state and output while the renderer runs", async () => {
    await fixture.put({ '/app/a': '1' });
    await defineResource('x', 'a={{getv "/app/a"}}', 'check_cmd = "! grep bad {{src}}"\nreload_cmd = "true"\n');
    const stop = run(['-publish', 'output', '-node-name', 'rack 1/a']);
    const good = {
      resource: 'x.toml',
      template: join(fixture.directory, 'templates/x.hbs'),
      dest: fixture.outPath('x'),
      engine: 'handlebars',
      prefixes: ['/app'],
      reads: ['/app/a'],
      services: {},
      state: 'ok',
      revision: expect.any(Number),
      renderedAt: time,
      writtenAt: time,
      checkedAt: time,
      reload: 'true',
      reloadConfirmed: false,
      reloadedAt: time,
      reloads: 1,
      onDisk: 'same',
      output: 'a=1',
    };
    await expect.poll(() => readPublished()).toEqual({ 'rack%201%2Fa/x.toml': good });
    await fixture.put({ '/app/a': 'bad' });
    await expect
      .poll(() => readPublished())
      .toEqual({
        'rack%201%2Fa/x.toml': {
          ...good,
          state: 'failed',
          error: expect.stringMatching(/^check: ! grep bad .*: exit status 1: a=bad$/),
          failedAt: time,
          nextRetry: time,
          onDisk: 'differs',
          output: 'a=bad',
          current: 'a=1',
        },
      });
    const failedReport = Object.values(await readPublished())[0]!;
    await expect.poll(async () => Object.values(await readPublished())[0]!.nextRetry).not.toBe(failedReport.nextRetry);
    const { failedAt, writtenAt } = failedReport;
    expect(Object.values(await readPublished())[0]).toMatchObject({ failedAt, writtenAt });
    expect(failedAt! > writtenAt!).toBe(true);
    const result = await rosterctl(['--endpoints', fixture.endpoint, 'failing']);
    expect(result).toMatchObject({
      code: 1,
      stdout: expect.stringContaining(`${fixture.outPath('x')} on rack 1/a since ${failedAt}\n  check: `),
    });
    await fixture.put({ '/app/a': '2' });
    await expect.poll(() => readPublished()).toEqual({ 'rack%201%2Fa/x.toml': { ...good, reloads: 2, output: 'a=2' } });
    await stop();
    expect(await readPublished()).toEqual({});
  });

  it('writes nothing while idle, even if a template reads every key', async () => {
    const reports = { '/_roster/failures/shop/a': '{}', '/_roster/reads/shop/a': '{}', '/_roster/programs/a': '{}' };
    await fixture.put({ '/app/a': '1', ...reports });
    await defineResource('x', '{{#each (ls "/")}}{{this}} {{/each}}{{#gets "/*/*/*/*"}}{{key}}{{/gets}}', '');
    await fixture.writeResource('x', '[template]\nsrc = "x.hbs"\ndest = "OUT/x"\nkeys = ["/"]\n');
    let runs = 0;
    const onRun = () => {
      runs++;
    };
    const stop = run(['-publish', 'state', '-interval', '50ms'], { hooks: { onRun } });
    await expect
      .poll(() => readPublished())
      .toMatchObject({ [`${hostname()}/x.toml`]: { state: 'ok', prefixes: ['/'] } });
    // The first report may be followed by a second one that completes it.
    const isQuiet = async () => {
      const { revision } = await fixture.client.getPrefix('/');
      const before = runs;
      await expect.poll(() => runs).toBeGreaterThan(before + 40);
      return (await fixture.client.getPrefix('/')).revision === revision;
    };
    expect((await isQuiet()) || (await isQuiet())).toBe(true);
    expect(fixture.read('x')).toBe('app ');
    await stop();
  });

  it('writes nothing with none, and has no effect without a store', async () => {
    await fixture.put({ '/app/a': '1' });
    await defineResource('x', 'a={{getv "/app/a"}}');
    const stop = run(['-publish', 'none']);
    await expect.poll(() => fixture.read('x')).toBe('a=1');
    await stop();
    const { revision, kvs } = await fixture.client.getPrefix('/');
    expect({ keys: kvs.length, revision }).toEqual({ keys: 1, revision: kvs[0]!.mod_revision });
    const log = createRecordingLog();
    const values = join(fixture.directory, 'values.yaml');
    await writeFile(values, 'app: {a: 2}\n');
    const stopFile = run(['-publish', 'state', '-backend', 'file', '-file', values], { log });
    await expect.poll(() => fixture.read('x')).toBe('a=2');
    await stopFile();
    expect(log.lines).toContain('warn --publish has no effect without --backend etcdv3');
    const complaints: string[] = [];
    const complain = (text: string) => void complaints.push(text);
    const options = { environment: {}, complain };
    expect(await runConfd(['-publish', 'all'], new AbortController().signal, options)).toBe(2);
    expect(complaints.join()).toContain('"all" for flag --publish: must be one of auto, none, state, output');
  });

  it('republishes after losing its lease', async () => {
    await fixture.put({ '/app/a': '1' });
    await defineResource('x', 'a={{getv "/app/a"}}');
    const stop = run(['-publish', 'state']);
    const lease = async () => (await fixture.client.getPrefix(PUBLISHED_PREFIX)).kvs[0]?.lease;
    await expect.poll(lease).toBeTypeOf('bigint');
    const first = await lease();
    await fixture.client.leaseRevoke(first!);
    await expect.poll(async () => ![undefined, first].includes(await lease())).toBe(true);
    await stop();
  });

  it('restores a report that was deleted or overwritten', async () => {
    await fixture.put({ '/app/a': '1' });
    await defineResource('x', 'a={{getv "/app/a"}}');
    const stop = run(['-publish', 'state', '-node-name', 'n']);
    const restored = { 'n/x.toml': { state: 'ok' } };
    await expect.poll(() => readPublished()).toMatchObject(restored);
    await fixture.client.delete(PUBLISHED_PREFIX, { prefix: true });
    await expect.poll(() => readPublished()).toMatchObject(restored);
    await fixture.client.put(`${PUBLISHED_PREFIX}n/x.toml`, '{}');
    await expect.poll(() => readPublished()).toMatchObject(restored);
    await stop();
  });

  it('publishes more reports than fit in one transaction, uses one watch, and rewrites only changed reports', async () => {
    const client = new Client({ endpoints: [fixture.endpoint] });
    const watch = vi.spyOn(client, 'watch');
    const publisher = new Publisher(client, { node: 'n', withOutput: true, log: createRecordingLog() });
    const reports = Array.from({ length: 150 }, (_, index): PublishedTemplate => {
      const output = 'x'.repeat(index < 40 ? OUTPUT_BYTES_MAX : 1);
      return { resource: `r${index}`, prefixes: [], reloads: 0, state: 'ok', output };
    });
    const versions = async () =>
      (await client.getPrefix(PUBLISHED_PREFIX, { keysOnly: true })).kvs.map(({ version }) => version).sort();
    try {
      publisher.update(() => reports);
      await expect.poll(versions).toEqual(Array(150).fill(1));
      publisher.update(() => [{ ...reports[0]!, reloads: 1 }, ...reports.slice(2)]);
      await expect.poll(versions).toEqual([...Array(148).fill(1), 2]);
      expect(new Set(watch.mock.calls.map(([key]) => key))).toEqual(new Set([`${PUBLISHED_PREFIX}n/`]));
    } finally {
      await publisher.close();
      client.close();
    }
  });

  it('keeps the published keys across a settings reload', async () => {
    await fixture.put({ '/app/a': '1' });
    await defineResource('x', 'a={{getv "/app/a"}}');
    let reload = () => {};
    const onReload = (start: () => void) => {
      reload = start;
    };
    const stop = run(['-publish', 'state'], { onReload });
    await expect.poll(() => readPublished()).not.toEqual({});
    const [first] = (await fixture.client.getPrefix(PUBLISHED_PREFIX)).kvs;
    reload();
    const current = async () => (await fixture.client.getPrefix(PUBLISHED_PREFIX)).kvs[0];
    await expect.poll(async () => (await current())?.lease !== first!.lease).toBe(true);
    expect(await current()).toMatchObject({ create_revision: first!.create_revision });
    await stop();
  });

  it('reports multi-template resources, for_each resources and invalid resource files', async () => {
    await fixture.put({ '/app/a': '1', '/app/b': '2' });
    await fixture.writeTemplate('each.tmpl', '{{$v := .Value}}{{$v}}\n');
    await fixture.writeTemplate('two.tmpl', '{{$v := getv "/app/c"}}{{$v}}');
    await fixture.writeResource(
      'all',
      `[[template]]
src = "each.tmpl"
dest = "OUT/{{name}}"
for_each = "/app"
[[template]]
src = "two.tmpl"
dest = "OUT/two"
keys = ["/app"]
`,
    );
    await fixture.writeResource('bad', '[template]\nsrc = "x"\n');
    const stop = run(['-publish', 'output', '-node-name', 'n']);
    const forEachReport = {
      engine: 'go',
      dest: fixture.outPath('{{name}}'),
      state: 'ok',
      onDisk: 'same',
      output: `==> ${fixture.outPath('a')} <==\n1\n==> ${fixture.outPath('b')} <==\n2\n`,
    };
    await expect
      .poll(() => readPublished())
      .toMatchObject({
        'n/all.toml': forEachReport,
        'n/all.toml%232': { state: 'failed', error: expect.stringContaining('key does not exist: /app/c') },
        'n/bad.toml': { resource: 'bad.toml', state: 'failed', error: expect.stringContaining('template.dest') },
      });
    await fixture.writeResource('all', 'x = ');
    await expect
      .poll(() => readPublished())
      .toMatchObject({ 'n/all.toml': { ...forEachReport, state: 'failed', error: expect.stringContaining('line 1') } });
    await stop();
  });

  it.each([
    ['check', 'a={{getv "/app/a"}}', 'check_cmd = "cat {{src}}; exit 7"', 'check: exit status 7'],
    ['reload', 'a={{getv "/app/a"}}', 'reload_cmd = "echo hunter2; exit 3"', 'reload: exit status 3'],
    ['template', '{{atoi (getv "/app/a")}}', 'engine = "go"', 'render: error at '],
    ['format', '{{getv "/app/a"}}', 'output_format = "json"', 'check: failed'],
    ['resource file', '', 'mode = "hunter2"', 'the resource file is invalid'],
  ])('reports a failed %s by default, and quotes nothing', async (_name, template, fields, error) => {
    await fixture.put({ '/app/a': 'hunter2' });
    await defineResource('x', template, fields);
    const stop = run([]);
    await expect.poll(async () => Object.values(await readPublished())[0]?.error).toContain(error);
    const { kvs } = await fixture.client.getPrefix('/_roster/');
    expect(kvs.map(({ value }) => Buffer.from(value).toString()).join()).not.toContain('hunter2');
    await stop();
    expect((await fixture.client.getPrefix('/_roster/')).kvs).toEqual([]);
  });

  it.each([[[]], [['-publish']]])('keeps the reports of two renderers on one host apart with %j', async (flags) => {
    await defineResource('x', 'a');
    const other = join(fixture.directory, 'other');
    await mkdir(join(other, 'conf.d'), { recursive: true });
    const src = join(fixture.directory, 'templates/x.hbs');
    await writeFile(join(other, 'conf.d/x.toml'), `[template]\nsrc = "${src}"\ndest = "${fixture.outPath('y')}"`);
    const stops = [run(flags), run([...flags, '-confdir', other])];
    const listDests = async () => Object.values(await readPublished()).map(({ dest }) => dest);
    await expect.poll(async () => (await listDests()).sort()).toEqual([fixture.outPath('x'), fixture.outPath('y')]);
    await stops[0]!();
    expect(await listDests()).toEqual([fixture.outPath('y')]);
    await stops[1]!();
  });

  it('warns once and keeps rendering if the store rejects the writes', async () => {
    const store = await startStore();
    const access = ['--endpoints', store.endpoint, '--user', 'root:pw'];
    const ctl = async (command: string, flags = access) => {
      const { code, stderr } = await rosterctl([...flags, ...command.split(' ')]);
      expect({ code, stderr }).toMatchObject({ code: 0 });
    };
    const client = new Client({ endpoints: [store.endpoint], user: 'reader', password: 'pw' });
    const root = new Client({ endpoints: [store.endpoint], user: 'root', password: 'pw' });
    try {
      const anonymous = access.slice(0, 2);
      for (const command of ['user add root:pw', 'user grant-role root root', 'user add reader:pw', 'role add reader'])
        await ctl(command, anonymous);
      await ctl('role grant-permission reader read /app --prefix', anonymous);
      await ctl('user grant-role reader reader', anonymous);
      await ctl('put /app/a 1', anonymous);
      await ctl('auth enable', anonymous);
      await defineResource('x', 'a={{getv "/app/a"}}');
      const defaultLog = createRecordingLog();
      const stopDefault = run([], { client, log: defaultLog });
      await expect.poll(() => fixture.read('x')).toBe('a=1');
      await stopDefault();
      expect(defaultLog.lines).toContain('info not publishing template status without write permission');
      expect(defaultLog.lines.filter((line) => /^(warn|error)/.test(line))).toEqual([]);
      const log = createRecordingLog();
      const stop = run(['-publish', 'state'], { client, log });
      const warnings = () => log.lines.filter((line) => line.startsWith('warn'));
      const countRejections = () => log.lines.filter((line) => line.includes('cannot publish')).length;
      await expect.poll(countRejections).toBeGreaterThan(1);
      await expect
        .poll(() => warnings().sort())
        .toEqual([
          'warn cannot publish template status; rendering continues',
          'warn cannot report this node; rosterctl node list will not show its status',
        ]);
      await ctl('put /app/a 2');
      await expect.poll(() => fixture.read('x')).toBe('a=2');
      // Write permission alone is sufficient.
      await ctl(`role grant-permission reader write ${PUBLISHED_PREFIX} --prefix`);
      await expect.poll(() => readPublished(root)).toMatchObject({ [`${hostname()}/x.toml`]: { state: 'ok' } });
      await stop();
    } finally {
      client.close();
      root.close();
      await store.stop();
    }
  });
});

describe('a template that keeps failing', () => {
  const fixture = new RendererFixture();

  it('is republished only when it fails in a different way', async () => {
    const publisher = new Publisher(fixture.client, {
      node: 'n',
      withOutput: false,
      log: createRecordingLog(),
      steadyMs: 1,
    });
    const time = (n: number) => new Date(n).toISOString();
    const failedReport = (n: number, error: string): PublishedTemplate => ({
      resource: 'x',
      prefixes: [],
      reloads: 0,
      state: 'failed',
      error,
      checkedAt: time(n),
      nextRetry: time(n + 1),
    });
    const readStored = async () =>
      (await fixture.client.getPrefix(PUBLISHED_PREFIX)).kvs.find(({ key }) => key.endsWith('/x'));
    const readReport = async () =>
      JSON.parse(Buffer.from((await readStored())?.value ?? '{}').toString()) as PublishedTemplate;
    let reads = 0;
    const update = async (createReport: () => PublishedTemplate) => {
      const before = reads;
      publisher.update(() => {
        reads++;
        return [createReport()];
      });
      await expect.poll(() => reads).toBeGreaterThan(before);
    };
    const attempt = () => failedReport(reads, `check: attempt ${reads}`);
    try {
      await update(attempt);
      // Once the template has been failing for long enough, the report omits the next retry time.
      await update(attempt);
      await expect.poll(readReport).toMatchObject({ error: 'check: attempt 1' });
      await expect.poll(readReport).not.toHaveProperty('nextRetry');
      const before = await readStored();
      for (let i = 0; i < 2; i++) await update(attempt);
      await update(() => failedReport(9, 'reload: refused'));
      await expect.poll(readReport).toMatchObject({ error: 'reload: refused', checkedAt: time(9) });
      expect((await readStored())!.version).toBe(before!.version + 1);
      await update(() => ({ ...failedReport(10, 'reload: refused again'), renderedAt: time(10) }));
      await expect.poll(readReport).toMatchObject({ error: 'reload: refused again' });
    } finally {
      await publisher.close();
    }
  });
});

it('truncates published output at a character boundary', () => {
  const { text, truncated } = createExcerpt(Buffer.from(`a${'é'.repeat(OUTPUT_BYTES_MAX / 2)}`));
  expect({ length: Buffer.byteLength(text), last: text.at(-1), truncated }).toEqual({
    length: OUTPUT_BYTES_MAX - 1,
    last: 'é',
    truncated: true,
  });
  expect(createExcerpt(Buffer.from('é'))).toEqual({ text: 'é', truncated: false });
});
