import { existsSync, readFileSync } from 'node:fs';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { get } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type ConfdIo, runConfd } from '../../../confd/cli/cli.ts';
import { Monitor } from '../../../confd/cli/monitor.ts';
import { formatStatusTable } from '../../../confd/cli/status-command.ts';
import type { StatusReport } from '../../../confd/cli/status-report.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { TestProcess } from '../../e2e/discovery/harness.ts';
import { freePort } from '../../support/ports.ts';
import { rosterMain, startRoster } from '../../support/roster.ts';
import { WAIT_TIMEOUT_MS } from '../../support/timeouts.ts';

describe('operating the renderer', () => {
  const pollOptions = { timeout: WAIT_TIMEOUT_MS };
  let directory: string;
  let values: string;
  const target = (name: string) => join(directory, 'out', name);
  const readTarget = (name: string) => (existsSync(target(name)) ? readFileSync(target(name), 'utf8') : undefined);

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-operating-'));
    values = join(directory, 'values.yaml');
    for (const name of ['conf.d', 'templates', 'out']) await mkdir(join(directory, name));
    await writeFile(values, 'app: {a: 1}\n');
    await writeResource('x', '{{$a := getv "/app/a"}}a={{$a}}\n');
  });
  afterEach(() => rm(directory, { recursive: true, force: true }));

  async function writeResource(name: string, template: string, extraFields = ''): Promise<void> {
    await writeFile(join(directory, 'templates', `${name}.tmpl`), template);
    const fields = `src = "${name}.tmpl"\ndest = "${target(name)}"\nkeys = ["/app"]\n${extraFields}`;
    await writeFile(join(directory, 'conf.d', `${name}.toml`), `[template]\n${fields}`);
  }

  async function confd(argv: readonly string[], io: ConfdIo = {}, signal = new AbortController().signal) {
    const printed: string[] = [];
    const code = await runConfd(argv[0] === 'status' ? argv : ['-confdir', directory, ...argv], signal, {
      environment: {},
      log: silentLogger,
      print: (text) => void printed.push(text),
      printBytes: (bytes) => void printed.push(Buffer.from(bytes).toString('latin1')),
      complain: (text) => void printed.push(text),
      ...io,
    });
    return { code, printed: printed.join('') };
  }
  const fromFile = () => ['-backend', 'file', '-file', values];

  it('-onetime waits for required keys and exits with code 3 if they do not appear', async () => {
    expect((await confd(['-onetime', ...fromFile(), '-require', '/app/b', '-timeout', '0'])).code).toBe(3);
    expect(readTarget('x')).toBeUndefined();
    const waiting = confd(['-onetime', ...fromFile(), '-require', '/app/b,/app', '-timeout', '60s']);
    await writeFile(values, 'app: {a: 2, b: {c: 1}}\n');
    expect((await waiting).code).toBe(0);
    expect(readTarget('x')).toBe('a=2\n');
  });

  it('-onetime waits for the store to start, up to the timeout', async () => {
    const store = await startRoster();
    try {
      await store.kill();
      const argv = ['-onetime', '-node', store.endpoint];
      expect((await confd([...argv, '-timeout', '0'])).code).toBe(1);
      await writeResource('x', 'a={{getv "/app/a" "none"}}');
      const waiting = confd([...argv, '-timeout', '60s']);
      await store.start();
      expect((await waiting).code).toBe(0);
      expect(readTarget('x')).toBe('a=none');
    } finally {
      await store.stop();
    }
  });

  it('--check-config reports errors without connecting to a store', async () => {
    expect(await confd(['--check-config'])).toEqual({ code: 0, printed: '1 template: no errors found\n' });
    await writeResource('bad', '{{if}}', 'checkcmd = "true"\n');
    await writeFile(join(directory, 'conf.d', 'worse.toml'), '[template]\nsrc = "x"\n');
    const { code, printed } = await confd(['--check-config']);
    expect(code).toBe(1);
    expect(printed).toContain('warning: ');
    expect(printed).toContain('checkcmd');
    expect(printed).toMatch(/^error: .*worse\.toml: template\.dest/m);
    expect(printed).toMatch(/^error: .*bad\.toml: .*bad\.tmpl:1/m);
  });

  it('reports skipped files, a missing [template] table and an incorrect --confdir', async () => {
    const file = (name: string) => join(directory, 'conf.d', name);
    const skipped = 'file skipped: template resource file names must end with .toml';
    const noResources = 'no template resources found; nothing to render';
    await rm(file('x.toml'));
    await mkdir(file('sub'));
    for (const name of ['web.conf', 'sub/web.tml', '.hidden', 'web.toml~', 'web.toml.bak'])
      await writeFile(file(name), '');
    const warnings = [
      { file: file('sub/web.tml'), message: skipped },
      { file: file('web.conf'), message: skipped },
      { file: join(directory, 'conf.d'), message: noResources },
    ];
    expect(await confd(['--check-config'])).toEqual({
      code: 0,
      printed: `${warnings.map((warning) => `warning: ${warning.file}: ${warning.message}\n`).join('')}0 templates: no errors found\n`,
    });
    const logged: object[] = [];
    const log = {
      ...silentLogger,
      warn: (fields: object, message: string) => void logged.push({ ...fields, message }),
    };
    await confd(['-onetime', ...fromFile()], { log });
    expect(logged).toEqual(warnings);
    await writeFile(file('web.toml'), 'src = "x.tmpl"\n');
    expect((await confd(['--check-config'])).printed).toContain(
      `error: ${file('web.toml')}: the file has no [template] table\n`,
    );
    const wrongConfdir = await confd(['--check-config', '-confdir', join(directory, 'conf.d')]);
    expect(wrongConfdir).toEqual({
      code: 1,
      printed: expect.stringMatching(/conf\.d\/conf\.d'; set --confdir to the directory that contains conf\.d\n$/),
    });
  });

  it('warns once for each resource whose keys do not exist', async () => {
    await writeFile(values, 'prd: {web: {a: 1}}\n');
    const extraFields = 'prefix = "/prd/wbe"\n';
    await writeResource('x', '{{range gets "/app/*"}}{{.Value}}{{end}}', extraFields);
    await writeResource('right', '{{range gets "/*"}}{{.Value}}{{end}}');
    await writeFile(
      join(directory, 'conf.d', 'right.toml'),
      `[template]\nsrc = "right.tmpl"\ndest = "${target('right')}"\nprefix = "/prd/web"\nkeys = ["/", "/none"]\n`,
    );
    const warnings: string[] = [];
    const log = { ...silentLogger, warn: (_fields: object, message: string) => void warnings.push(message) };
    const stop = new AbortController();
    const running = confd(['-watch', '-interval', '1', ...fromFile()], { log }, stop.signal);
    await expect.poll(() => [readTarget('x'), readTarget('right')], pollOptions).toEqual(['', '1']);
    await writeFile(values, 'prd: {web: {a: 2}}\n');
    await expect.poll(() => readTarget('right'), pollOptions).toBe('2');
    await rm(target('x'));
    await expect.poll(() => readTarget('x'), pollOptions).toBe('');
    stop.abort();
    await running;
    expect(warnings).toEqual(['no keys found under /prd/wbe/app']);
  });

  it('--stdout prints the files without writing them or running commands', async () => {
    await writeResource(
      'x',
      '{{$a := getv "/app/a"}}a={{$a}}\n',
      `check_cmd = "touch ${target('ran')}"\nreload_cmd = "touch ${target('ran')}"\n`,
    );
    expect(await confd(['--stdout', ...fromFile()])).toEqual({ code: 0, printed: 'a=1\n' });
    await writeFile(join(directory, 'templates', 'y.tmpl'), Buffer.from('{{$a := 1}}caf\xe9\n', 'latin1'));
    await writeFile(join(directory, 'conf.d', 'y.toml'), `[template]\nsrc = "y.tmpl"\ndest = "${target('y')}"\n`);
    expect((await confd(['--stdout', ...fromFile()])).printed).toBe(
      `==> ${target('x')} <==\na=1\n==> ${target('y')} <==\ncaf\xe9\n`,
    );
    await writeFile(values, 'other: 1\n');
    expect((await confd(['--stdout', ...fromFile()])).code).toBe(1);
    expect([readTarget('x'), readTarget('y'), readTarget('ran')]).toEqual([undefined, undefined, undefined]);
  });

  it('reports its state over HTTP and through the "status" command', async () => {
    const port = await freePort();
    await writeResource('bad', '{{$a := getv "/app/none"}}{{$a}}');
    await writeResource('loaded', '{{$a := getv "/app/a"}}{{$a}}', 'reload_cmd = "true"\n');
    const stop = new AbortController();
    const running = confd(['-watch', ...fromFile(), '-listen', `127.0.0.1:${port}`], {}, stop.signal);
    const get = async (path: string) => {
      const response = await fetch(`http://127.0.0.1:${port}${path}`);
      return { status: response.status, text: await response.text() };
    };
    await expect
      .poll(() => get('/health').catch(String), pollOptions)
      .toEqual({ status: 200, text: '{"health":"true"}\n' });
    await expect
      .poll(() => get('/ready'), pollOptions)
      .toEqual({
        status: 503,
        text: `${JSON.stringify({ ready: false, missing: [target('bad')] })}\n`,
      });
    const table = await confd(['status', '--listen', `127.0.0.1:${port}`]);
    expect(table.code).toBe(1);
    expect(table.printed).toMatch(/^FILE +STATE +REVISION +NEXT RETRY +LAST ERROR$/m);
    expect(table.printed).toMatch(/out\/bad +failed +\d+ +(?:in \d+ s|-) +render: .*key does not exist: \/app\/none/);
    expect(table.printed).toMatch(/out\/x +in sync +1 +- +-$/m);
    await writeFile(values, 'app: {a: 2, none: 3}\n');
    await expect.poll(() => get('/ready').then(({ status }) => status), pollOptions).toBe(200);
    await expect
      .poll(() => get('/metrics').then(({ text }) => text), pollOptions)
      .toContain('roster_confd_targets{state="in_sync"} 3');
    const { text } = await get('/metrics');
    expect(text).toMatch(/^roster_confd_failures_total\{stage="render"\} [1-9]/m);
    expect(text).toMatch(/^roster_confd_reloads_total\{result="ok"\} 2$/m);
    expect(text).toMatch(/^roster_confd_change_to_file_seconds_count 3$/m);
    expect(text).toMatch(/^roster_confd_change_to_reload_seconds_count 1$/m);
    expect(text).toMatch(/^roster_confd_revision 2$/m);
    const json = await confd(['status', '--json', `--listen=127.0.0.1:${port}`]);
    expect(json.code).toBe(0);
    expect((JSON.parse(json.printed) as StatusReport).resources).toHaveLength(3);
    expect((await get('/other')).status).toBe(404);
    stop.abort();
    expect((await running).code).toBe(0);
    const afterStop = await confd(['status', '--listen', `127.0.0.1:${port}`]);
    expect(afterStop).toMatchObject({ code: 1, printed: expect.stringContaining('cannot get the renderer status') });
  });

  it('reports that it is stale while the store is unreachable', async () => {
    const store = await startRoster();
    const stop = new AbortController();
    const socket = join(directory, 'status.sock');
    const logged: { message: string }[] = [];
    const record = (fields: object, message: string) => void logged.push({ ...fields, message });
    const log = { ...silentLogger, info: record, warn: record };
    const getJson = (path: string) =>
      new Promise((resolve, reject) => {
        get({ socketPath: socket, path }, (response) => {
          response.setEncoding('utf8');
          response.on('data', (text: string) => resolve({ status: response.statusCode, answer: JSON.parse(text) }));
        }).on('error', reject);
      });
    const findLogs = (text: string) => logged.filter(({ message }) => message.includes(text));
    await writeResource('x', 'a={{getv "/app/a" "none"}}');
    const running = confd(['-watch', '-node', store.endpoint, '-listen', socket], { log }, stop.signal);
    try {
      await expect.poll(() => confd(['status', '--listen', socket]).then(({ code }) => code), pollOptions).toBe(0);
      await expect.poll(() => getJson('/ready'), pollOptions).toMatchObject({ status: 200 });
      expect(await getJson('/health')).toEqual({ status: 200, answer: { health: 'true' } });
      await store.kill();
      const staleMessage = 'renderer is stale: the store is unreachable';
      await expect
        .poll(() => findLogs(staleMessage), pollOptions)
        .toMatchObject([{ cause: 'unreachable', reason: expect.any(String) }]);
      const status = await confd(['status', '--listen', socket]);
      expect(status).toEqual({
        code: 1,
        printed: expect.stringMatching(
          / stale .*\nrenderer is stale: the store is unreachable \(.+\); last confirmed \S+Z\n$/,
        ),
      });
      expect(await getJson('/ready')).toMatchObject({ status: 200 });
      expect(await getJson('/health')).toMatchObject({
        status: 200,
        answer: { warning: expect.stringContaining(staleMessage) },
      });
      expect(findLogs('renderer is current again')).toEqual([]);
      await store.start();
      await expect.poll(() => findLogs('renderer is current again'), pollOptions).toHaveLength(1);
      expect(findLogs(staleMessage)).toHaveLength(1);
      expect((await confd(['status', '--listen', socket])).code).toBe(0);
    } finally {
      stop.abort();
      await running;
      await store.stop();
    }
  });

  it('is ready after a failed update, although nobody asked before it', async () => {
    const port = await freePort();
    const stop = new AbortController();
    let reload: (() => Promise<void>) | undefined;
    const io: ConfdIo = { onReload: (callback) => (reload = callback) };
    const running = confd(['-watch', ...fromFile(), '-listen', `127.0.0.1:${port}`], io, stop.signal);
    const readStatus = async () => (await confd(['status', '--listen', `127.0.0.1:${port}`])).printed;
    const ready = async () => (await fetch(`http://127.0.0.1:${port}/ready`)).status;
    try {
      await expect.poll(readStatus, pollOptions).toContain('in sync');
      await writeFile(values, 'app: {b: 1}\n');
      await expect.poll(readStatus, pollOptions).toContain('failed');
      expect(await ready()).toBe(200);
      for (let round = 0; round < 5; round++) {
        await reload!();
        for (let request = 0; request < 10; request++) expect(await ready()).toBe(200);
      }
    } finally {
      stop.abort();
      await running;
    }
  });

  it('is not ready before the resource files have been read', async () => {
    const monitor = new Monitor();
    const socket = join(directory, 'ready.sock');
    const listener = await monitor.listen(socket);
    const ready = () =>
      new Promise<number | undefined>((resolve, reject) => {
        get({ socketPath: socket, path: '/ready' }, (response) => {
          response.resume();
          resolve(response.statusCode);
        }).on('error', reject);
      });
    const renderer = { status: () => [], definitionErrors: [], isDefined: false };
    try {
      expect(await ready()).toBe(503);
      monitor.watch(renderer);
      expect(await ready()).toBe(503);
      monitor.watch({ ...renderer, isDefined: true });
      monitor.createHooks().onDefined?.();
      expect(await ready()).toBe(200);
      monitor.watch(renderer);
      expect(await ready()).toBe(200);
    } finally {
      await listener.close();
    }
  });

  it('listens on a Unix socket and rejects an invalid address', async () => {
    const stop = new AbortController();
    const socket = join(directory, 'status.sock');
    const running = confd(['-watch', ...fromFile(), '--metrics-addr', socket], {}, stop.signal);
    await expect.poll(() => confd(['status', '--listen', socket]).then(({ code }) => code), pollOptions).toBe(0);
    stop.abort();
    expect((await running).code).toBe(0);
    expect(await confd(['-onetime', ...fromFile(), '--listen', 'nowhere'])).toMatchObject({ code: 2 });
    expect(await confd(['status'])).toMatchObject({
      code: 2,
      printed: expect.stringContaining('status requires --listen'),
    });
  });

  it('shows the next retry time and invalid resource files', () => {
    const failed = {
      resource: 'r',
      dest: '/d',
      state: 'failed',
      revision: 7,
      error: { stage: 'check', message: 'no' },
    } as const;
    const report = {
      revision: 7,
      resources: [{ ...failed, nextRetryMs: 5_500 }],
      files: [{ file: 'f', error: 'f: bad' }],
      readers: {},
    };
    expect(formatStatusTable(report, 1_000)).toBe(
      'FILE  STATE   REVISION  NEXT RETRY  LAST ERROR\n/d    failed  7         in 5 s      check: no\ninvalid resource file: f: bad\n',
    );
  });

  it('waits for a reload command on shutdown, and terminates it and supervised services on a second signal', async () => {
    const command = (name: string) =>
      JSON.stringify(`trap 'touch ${target(name)}.ended; exit 1' TERM; touch ${target(name)}.begun; sleep 600 & wait`);
    const exists = (file: string) => existsSync(target(file));
    await writeResource('x', 'x', `reload_cmd = ${command('reload')}\n`);
    await writeResource('y', 'y', `exec_cmd = ${command('service')}\n`);
    const renderer = new TestProcess(process.execPath, [
      rosterMain,
      'confd',
      '--confdir',
      directory,
      '--watch',
      ...fromFile(),
    ]);
    try {
      await expect.poll(() => exists('reload.begun') && exists('service.begun'), pollOptions).toBe(true);
      renderer.child.kill('SIGINT');
      await renderer.waitForLog('waiting for the reload command to finish; send a second signal to terminate it');
      expect({ code: renderer.child.exitCode, ended: exists('reload.ended') }).toEqual({ code: null, ended: false });
    } finally {
      // Use a different signal, because a second SIGINT could be treated as a duplicate of the first.
      await renderer.kill('SIGTERM');
    }
    expect(renderer.child.exitCode).toBe(143);
    await expect.poll(() => exists('reload.ended') && exists('service.ended'), pollOptions).toBe(true);
  });

  it("uses the server's log format and reloads its settings on SIGHUP", async () => {
    await writeFile(join(directory, 'confd.toml'), `watch = true\nbackend = "file"\nfile = "${values}"\n`);
    const renderer = new TestProcess(process.execPath, [rosterMain, 'confd', '--confdir', directory]);
    try {
      await expect.poll(() => readTarget('x'), pollOptions).toBe('a=1\n');
      await renderer.waitForLog('"written"');
      const line = renderer.stderr.split('\n').find((text) => text.includes('"written"'))!;
      expect(JSON.parse(line)).toMatchObject({
        level: 'info',
        ts: expect.stringMatching(/^\d{4}-.*Z$/),
        msg: 'written',
      });
      await writeFile(join(directory, 'other.yaml'), 'app: {a: other}\n');
      await writeFile(
        join(directory, 'confd.toml'),
        `watch = true\nbackend = "file"\nfile = "${directory}/other.yaml"\n`,
      );
      renderer.child.kill('SIGHUP');
      await expect.poll(() => readTarget('x'), pollOptions).toBe('a=other\n');
      await renderer.waitForLog('changes to flags or environment variables require a restart');
    } finally {
      await renderer.kill('SIGTERM');
    }
  });
});
