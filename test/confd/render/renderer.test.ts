import { existsSync, readFileSync } from 'node:fs';
import { chmod, mkdir, mkdtemp, readdir, readFile, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { runConfd } from '../../../confd/cli/cli.ts';
import { CHANGED_KEYS_MAX, type FailureEvent, type ReloadEvent, type RenderEvent } from '../../../confd/events.ts';
import { Renderer } from '../../../confd/render/renderer.ts';
import type { RendererOptions } from '../../../confd/render/renderer-options.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { type EmbeddedStore, startEmbedded } from '../../support/embedded.ts';
import { scaleRuns } from '../../support/tier.ts';
import { createStallingClient, type StallingClient } from '../stalling-client.ts';

describe('Renderer with a real store', () => {
  let store: EmbeddedStore;
  let client: Client;
  let network: StallingClient;
  let directory: string;
  let running: { stop: AbortController; done: Promise<unknown> }[] = [];
  const renders: RenderEvent[] = [];
  const reloads: ReloadEvent[] = [];
  const failures: FailureEvent[] = [];
  const hooks = {
    onRender: (event: RenderEvent) => void renders.push(event),
    onReload: (event: ReloadEvent) => void reloads.push(event),
    onFailure: (event: FailureEvent) => void failures.push(event),
  };

  beforeAll(async () => {
    store = await startEmbedded();
    client = new Client({ endpoints: [store.endpoint] });
  });
  afterAll(async () => {
    client?.close();
    await store?.stop();
  });
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-renderer-'));
    for (const name of ['conf.d', 'templates', 'out']) await mkdir(join(directory, name));
    network = createStallingClient(client);
    renders.length = 0;
    reloads.length = 0;
    failures.length = 0;
  });
  afterEach(async () => {
    network.release();
    for (const { stop } of running) stop.abort();
    await Promise.all(running.map(({ done }) => done));
    running = [];
    await client.delete('/', { prefix: true });
    await rm(directory, { recursive: true, force: true });
  });

  const outPath = (name: string) => join(directory, 'out', name);
  const read = (name: string) => (existsSync(outPath(name)) ? readFileSync(outPath(name), 'utf8') : undefined);
  const countLines = (name: string) => (read(name) ?? '').split('\n').filter((line) => line !== '').length;

  async function writeResource(name: string, template: string, extraFields = '', keys = '"/app"'): Promise<void> {
    await writeFile(join(directory, 'templates', `${name}.tmpl`), template);
    const body = `[template]\nsrc = "${name}.tmpl"\ndest = "${outPath(name)}"\nkeys = [${keys}]\n${extraFields}`;
    await writeFile(join(directory, 'conf.d', `${name}.toml`), body);
  }

  function start(options: Partial<RendererOptions> = {}, intervalMs = 600_000, mode: 'watch' | 'poll' = 'watch') {
    const renderer = new Renderer(network, {
      confDir: directory,
      log: silentLogger,
      hooks,
      ...options,
      timing: { retryMinMs: 30, retryMaxMs: 100, ...options.timing },
    });
    const stop = new AbortController();
    const done = renderer.run({ mode, intervalMs }, stop.signal);
    running.push({ stop, done });
    return { renderer, stop, done };
  }

  function confd(...argv: string[]): { code: Promise<number>; stop: AbortController; printed: string[] } {
    const stop = new AbortController();
    const printed: string[] = [];
    const code = runConfd(['--confdir', directory, ...argv], stop.signal, {
      environment: {},
      client: network,
      log: silentLogger,
      hooks,
      print: (text) => printed.push(text),
      complain: (text) => printed.push(text),
    });
    return { code, stop, printed };
  }

  it('re-renders after each change and reports every render and reload', async () => {
    await client.put('/app/a', '1');
    await writeResource(
      'x',
      '{{#gets "/app/*"}}{{key}}={{value}}\n{{/gets}}',
      `reload_cmd = "echo r >> ${outPath('log')}"`,
    );
    const { renderer } = start();
    await expect.poll(() => read('x')).toBe('/app/a=1\n');
    const { header } = await client.put('/app/b', '2');
    await expect.poll(() => read('x')).toBe('/app/a=1\n/app/b=2\n');
    await client.delete('/app/a');
    await expect.poll(() => read('x')).toBe('/app/b=2\n');
    await expect.poll(() => reloads.length).toBe(3);
    expect(countLines('log')).toBe(3);
    expect(renders.map((event) => event.keys)).toEqual([[], ['/app/b'], ['/app/a']]);
    expect(renders[1]).toMatchObject({
      dest: outPath('x'),
      revision: header!.revision,
      noop: false,
      resource: join(directory, 'conf.d/x.toml'),
    });
    await expect.poll(() => renderer.status().map((unit) => unit.state)).toEqual(['in sync']);
    expect((await readdir(join(directory, 'out'))).sort()).toEqual(['log', 'x']);
  });

  it('does not render for writes that do not affect the keys a template reads', async () => {
    await client.put('/app/a', '1');
    await writeResource('x', '{{getv "/app/a"}}');
    await writeResource('y', '{{join (ls "/app") ","}}');
    start();
    await expect.poll(() => renders.length).toBe(2);
    expect(read('y')).toBe('a');
    const before = renders.length;
    await client.put('/app/a', '1');
    await client.put('/app/deep/er', '1');
    await client.put('/appendix/a', '1');
    await expect.poll(() => renders.length).toBeGreaterThan(before);
    expect(read('y')).toBe('a,deep');
    expect(renders.slice(before).map((event) => event.dest)).toEqual([outPath('y')]);
  });

  it('re-renders a Go template only when a key it read has changed', async () => {
    await client.put('/app/a', '1');
    await writeResource('x', '{{range gets "/app/*"}}{{.Key}}={{.Value}} {{end}}{{if exists "/app/deep/b"}}b{{end}}');
    await writeResource('y', '{{$a := getv "/app/a"}}{{$a}} {{datetime}}');
    start({}, 50);
    await expect.poll(() => read('x')).toBe('/app/a=1 ');
    await expect.poll(() => read('y')).toMatch(/^1 \d{4}-/);
    const before = read('y');
    await client.put('/app/deep/b', '1');
    await expect.poll(() => read('x')).toBe('/app/a=1 b');
    await client.put('/app/c', '2');
    await expect.poll(() => read('x')).toBe('/app/a=1 /app/c=2 b');
    // None of the keys that `y` reads have changed, so it is not re-rendered and keeps the old timestamp.
    expect(read('y')).toBe(before);
    expect(renders.filter((event) => event.dest === outPath('y'))).toHaveLength(1);
  });

  it('aborts a Go template with an infinite loop and still renders the others', async () => {
    await client.put('/app/a', '1');
    await writeResource('endless', '{{getv "/app/a"}}{{range 9223372036854775807}}{{end}}');
    await writeResource('x', '{{$a := getv "/app/a"}}{{$a}}');
    const { renderer } = start({ timing: { retryMinMs: 60_000, retryMaxMs: 60_000 } });
    await expect.poll(() => read('x')).toBe('1');
    await expect
      .poll(() => renderer.status().find((unit) => unit.dest === outPath('endless'))?.error?.message)
      .toContain(
        'endless.tmpl:1:26: executing "endless.tmpl" at <range 9223372036854775807>: the template exceeded the limit',
      );
    expect(read('endless')).toBeUndefined();
    await client.put('/app/a', '2');
    await expect.poll(() => read('x')).toBe('2');
  });

  it('resolves DNS lookups in a Go template', async () => {
    await client.put('/app/host', 'localhost');
    await writeResource(
      'x',
      '{{range lookupIPV4 (getv "/app/host")}}{{.}}{{end}} {{len (lookupIP "127.0.0.2")}}{{len (lookupIP "no such name")}}',
      'engine = "go"',
    );
    start();
    await expect.poll(() => read('x')).toBe('127.0.0.1 10');
    await expect.poll(() => renders.map((event) => event.dest)).toEqual([outPath('x')]);
  });

  it('reports the keys that caused a render, up to a limit', async () => {
    await writeResource('x', '{{len (gets "/app/*")}}');
    start();
    await expect.poll(() => read('x')).toBe('0');
    const total = CHANGED_KEYS_MAX + 1;
    const puts = Array.from({ length: total }, (_, i) => ({
      request_put: {
        key: `/app/${i}`,
        value: Buffer.from('1'),
        lease: 0n,
        prev_kv: false,
        ignore_value: false,
        ignore_lease: false,
      },
    }));
    await client.txn({ compare: [], success: puts, failure: [] });
    await expect.poll(() => read('x')).toBe(String(total));
    await expect.poll(() => renders[1]?.keys.length).toBe(CHANGED_KEYS_MAX);
  });

  it('renders the new value even if the store fails just after an event', async () => {
    await client.put('/app/a', '1');
    await client.put('/other/b', '1');
    await writeResource('x', '{{getv "/app/a"}}{{getv "/other/b"}}', '', '"/app", "/other"');
    start();
    await expect.poll(() => read('x')).toBe('11');
    network.failRanges(1);
    await client.put('/app/a', '2');
    await expect.poll(() => read('x')).toBe('21');
    expect(failures.map((event) => event.stage)).toEqual(['render']);
  });

  it('retries a failed reload until it succeeds, without rewriting the file if rollback is off', async () => {
    await client.put('/app/a', '1');
    await writeResource(
      'x',
      '{{getv "/app/a"}}',
      `reload_cmd = "echo r >> ${outPath('log')}; test $(wc -l < ${outPath('log')}) -ge 3"\nrollback = false`,
    );
    const { renderer } = start();
    await expect.poll(() => reloads.map((event) => event.ok)).toEqual([false, false, true]);
    expect(read('x')).toBe('1');
    expect(countLines('log')).toBe(3);
    await expect.poll(() => renderer.status()[0]).toMatchObject({ state: 'in sync', error: undefined });
    expect(existsSync(outPath('.x.roster-pending'))).toBe(false);
    expect(renders).toHaveLength(1);
  });

  it('keeps the old file while the check fails, and replaces it once the check passes', async () => {
    await client.put('/app/a', 'good');
    await writeResource(
      'x',
      '{{getv "/app/a"}}',
      `check_cmd = "grep -q good {{.src}} && test {{dest}} = ${outPath('x')}"`,
    );
    const { renderer } = start();
    await expect.poll(() => read('x')).toBe('good');
    await client.put('/app/a', 'bad');
    await expect.poll(() => failures.length).toBeGreaterThan(1);
    expect(read('x')).toBe('good');
    expect(failures[0]).toMatchObject({ stage: 'check', dest: outPath('x') });
    expect(renderer.status()[0]).toMatchObject({ state: 'failed', error: { stage: 'check' } });
    await client.put('/app/a', 'good again');
    await expect.poll(() => read('x')).toBe('good again');
    await expect.poll(() => renderer.status()[0]).toMatchObject({ state: 'in sync' });
    expect(await readdir(join(directory, 'out'))).toEqual(['x']);
  });

  it('kills a hung reload without blocking other resources', async () => {
    await client.put('/app/a', '1');
    await writeResource('stuck', '{{getv "/app/a"}}', 'reload_cmd = "sleep 300"\nreload_cmd_timeout = "400ms"');
    await writeResource('free', '{{getv "/app/a"}}', `reload_cmd = "echo r >> ${outPath('log')}"`);
    await writeResource('checked', '{{getv "/app/a"}}', 'check_cmd = "sleep 300"');
    start();
    await expect.poll(() => read('stuck')).toBe('1');
    await client.put('/app/a', '2');
    await expect.poll(() => read('free')).toBe('2');
    await expect
      .poll(() => reloads.filter((event) => event.command === 'sleep 300').map((event) => event.outcome))
      .toContain('timed out after 0.4 s');
    await expect.poll(() => countLines('log')).toBe(2);
    expect(read('checked')).toBeUndefined();
  });

  it('reloads the finished files of a group without waiting for a slow check', async () => {
    await client.put('/app/a', '1');
    const reload = `reload_cmd = "echo r >> ${outPath('log')}"`;
    await writeResource('fast', '{{getv "/app/a"}}', reload);
    await writeResource(
      'slow',
      '{{getv "/app/a"}}',
      `${reload}\ncheck_cmd = "while ! test -e ${outPath('permit')}; do sleep 0.02; done"`,
    );
    start({ timing: { slowCheckWaitMs: 50 } });
    await expect.poll(() => countLines('log')).toBe(1);
    expect(read('slow')).toBeUndefined();
    await client.put('/app/a', '2');
    await expect.poll(() => read('fast')).toBe('2');
    await expect.poll(() => countLines('log')).toBe(2);
    await writeFile(outPath('permit'), '');
    await expect.poll(() => read('slow')).toBe('2');
    await expect.poll(() => reloads.at(-1)?.dests).toContain(outPath('slow'));
  });

  it('coalesces a burst of changes into a few reloads and ends with the last value', async () => {
    await client.put('/app/n', '0');
    await writeResource('x', '{{getv "/app/n"}}', `reload_cmd = "echo r >> ${outPath('log')}"`);
    start({ timing: { waitMinMs: 200, waitMaxMs: 1_000 } });
    await expect.poll(() => read('x')).toBe('0');
    const changes = scaleRuns(200);
    const startMs = Date.now();
    for (let n = 1; n <= changes; n++) await client.put('/app/n', `${n}`);
    const seconds = (Date.now() - startMs) / 1_000;
    await expect.poll(() => read('x'), { timeout: 10_000 }).toBe(`${changes}`);
    await expect.poll(() => reloads.length).toBe(renders.length);
    expect(reloads.length).toBeLessThanOrEqual(Math.ceil(seconds) + 2);
  });

  it('retries a failed request without waiting for the next poll', async () => {
    await client.put('/app/a', '1');
    await writeResource('x', '{{getv "/app/a"}}');
    network.failRanges(3);
    start({}, 600_000, 'poll');
    await expect.poll(() => read('x')).toBe('1');
  });

  it('re-renders when a mounted ConfigMap changes', async () => {
    await client.put('/app/a', '1');
    const templates = join(directory, 'templates');
    const mount = async (stamp: string, text: string) => {
      await mkdir(join(templates, `..${stamp}`));
      await writeFile(join(templates, `..${stamp}`, 'x.tmpl'), text);
      await symlink(`..${stamp}`, join(templates, '..data_tmp'));
      await rename(join(templates, '..data_tmp'), join(templates, '..data'));
    };
    await writeResource('x', '');
    await rm(join(templates, 'x.tmpl'));
    await mount('1', 'one {{getv "/app/a"}}');
    await symlink('..data/x.tmpl', join(templates, 'x.tmpl'));
    start();
    await expect.poll(() => read('x')).toBe('one 1');
    await mount('2', 'two {{getv "/app/a"}}');
    await rm(join(templates, '..1'), { recursive: true });
    await expect.poll(() => read('x')).toBe('two 1');
  });

  it('repairs a target that was edited or deleted', async () => {
    await client.put('/app/a', '1');
    await writeResource('x', '{{getv "/app/a"}}', `mode = "0640"\nreload_cmd = "echo r >> ${outPath('log')}"`);
    start({}, 50);
    await expect.poll(() => countLines('log')).toBe(1);
    await writeFile(outPath('x'), 'edited');
    await expect.poll(() => read('x')).toBe('1');
    await rm(outPath('x'));
    await expect.poll(() => read('x')).toBe('1');
    await expect.poll(() => countLines('log')).toBe(3);
    await chmod(outPath('x'), 0o600);
    await expect.poll(() => countLines('log')).toBe(4);
  });

  it('reloads once for multiple files with the same command, all at one revision', async () => {
    await client.put('/app/a', '1');
    for (const name of ['x', 'y', 'z'])
      await writeResource(name, '{{getv "/app/a"}}', `reload_cmd = "echo r >> ${outPath('log')}"`);
    start();
    await expect.poll(() => countLines('log')).toBe(1);
    await client.put('/app/a', '2');
    await expect.poll(() => countLines('log')).toBe(2);
    expect(['x', 'y', 'z'].map(read)).toEqual(['2', '2', '2']);
    await expect.poll(() => reloads.length).toBe(2);
    expect(new Set(renders.slice(3).map((event) => event.revision)).size).toBe(1);
    expect(reloads[1]?.dests.length).toBe(3);
  });

  it('runs a reload that was still pending when the previous process exited', async () => {
    await client.put('/app/a', '1');
    const failing = `reload_cmd = "test -e ${outPath('permit')} && echo r >> ${outPath('log')}"`;
    await writeResource('x', '{{getv "/app/a"}}', `${failing}\nrollback = false`);
    const first = start();
    await expect.poll(() => reloads.length).toBeGreaterThan(0);
    first.stop.abort();
    await first.done;
    // A process killed between rename and reload leaves the new file and the marker.
    expect((await readdir(join(directory, 'out'))).sort()).toEqual(['.x.roster-pending', 'x']);
    await writeFile(outPath('permit'), '');
    start();
    await expect.poll(() => countLines('log')).toBe(1);
    await expect.poll(() => existsSync(outPath('.x.roster-pending'))).toBe(false);
    expect(renders).toHaveLength(1);
  });

  it('waits for a missing key and names it in the error', async () => {
    await writeResource('x', '{{getv "/app/later"}}');
    const { renderer } = start();
    await expect.poll(() => failures.length).toBeGreaterThan(0);
    expect(renderer.status()[0]?.error?.message).toContain('getv: key does not exist: /app/later');
    expect(read('x')).toBeUndefined();
    await client.put('/app/later', 'now');
    await expect.poll(() => read('x')).toBe('now');
  });

  it('re-renders when a template changes', async () => {
    await client.put('/app/a', '1');
    await writeResource('x', 'one {{getv "/app/a"}}');
    start();
    await expect.poll(() => read('x')).toBe('one 1');
    await writeFile(join(directory, 'templates/x.tmpl'), '{{#broken');
    await expect.poll(() => failures.at(-1)?.message, { timeout: 5_000 }).toContain('Parse error');
    expect(read('x')).toBe('one 1');
    await writeFile(join(directory, 'templates/x.tmpl'), 'two {{getv "/app/a"}}');
    await expect.poll(() => read('x'), { timeout: 5_000 }).toBe('two 1');
  });

  it('adds, updates and removes resources at runtime, and keeps the last valid version of a resource', async () => {
    await client.put('/app/a', '1');
    await client.put('/new/b', '2');
    await writeResource('x', '{{getv "/app/a"}}');
    const { renderer } = start();
    await expect.poll(() => read('x')).toBe('1');
    await writeResource('y', '{{getv "/new/b"}}', '', '"/new"');
    await expect.poll(() => read('y'), { timeout: 5_000 }).toBe('2');
    await writeFile(join(directory, 'conf.d/x.toml'), '[template]\nsrc = 5');
    await expect
      .poll(() => renderer.definitionErrors.map(({ message }) => message), { timeout: 5_000 })
      .toEqual([expect.stringContaining('conf.d/x.toml: template.src')]);
    await client.put('/app/a', 'still');
    await expect.poll(() => read('x')).toBe('still');
    await writeResource('x', '{{getv "/app/a"}}', `reload_cmd = "touch ${outPath('reloaded')}"`);
    await expect.poll(() => renderer.definitionErrors.length, { timeout: 5_000 }).toBe(0);
    await client.put('/app/a', 'redefined');
    await expect.poll(() => existsSync(outPath('reloaded'))).toBe(true);
    await rm(join(directory, 'conf.d/y.toml'));
    await expect.poll(() => renderer.status().length, { timeout: 5_000 }).toBe(1);
    expect(read('y')).toBe('2');
  });

  it('picks up changes in poll mode', async () => {
    await client.put('/app/a', '1');
    await writeResource('x', '{{getv "/app/a"}}');
    start({}, 50, 'poll');
    await expect.poll(() => read('x')).toBe('1');
    await client.put('/app/a', '2');
    await expect.poll(() => read('x')).toBe('2');
  });

  it('lets a running reload finish before stopping', async () => {
    await client.put('/app/a', '1');
    const command = `touch ${outPath('begun')}; while ! test -e ${outPath('permit')}; do sleep 0.02; done; touch ${outPath('ended')}`;
    await writeResource('x', '{{getv "/app/a"}}', `reload_cmd = "${command}"`);
    const { stop, done } = start();
    await expect.poll(() => existsSync(outPath('begun'))).toBe(true);
    stop.abort();
    await writeFile(outPath('permit'), '');
    await done;
    expect(existsSync(outPath('ended'))).toBe(true);
    expect(existsSync(outPath('.x.roster-pending'))).toBe(false);
  });

  it('renders once with --onetime and reports failures in its exit code', async () => {
    await client.put('/app/a', '1');
    await writeResource('x', '{{getv "/app/a"}}', `reload_cmd = "echo r >> ${outPath('log')}"`);
    expect(await confd('-onetime').code).toBe(0);
    expect(read('x')).toBe('1');
    expect(await confd('-onetime').code).toBe(0);
    expect(countLines('log')).toBe(1);
    await writeResource('y', '{{getv "/app/none"}}');
    await client.put('/app/a', '2');
    expect(await confd('-onetime').code).toBe(1);
    expect(read('x')).toBe('2');
    await rm(join(directory, 'conf.d/y.toml'));
    await writeFile(join(directory, 'conf.d/bad.toml'), 'x');
    await client.put('/app/a', '3');
    expect(await confd('--onetime').code).toBe(1);
    expect(read('x')).toBe('3');
    await rm(join(directory, 'conf.d/bad.toml'));
    await writeResource('x', '{{getv "/app/a"}}', 'reload_cmd = "exit 1"');
    await client.put('/app/a', '4');
    expect(await confd('--onetime').code).toBe(1);
    network.failRanges(1);
    expect(await confd('--onetime').code).toBe(1);
    await rm(join(directory, 'conf.d'), { recursive: true });
    expect(await confd('--onetime').code).toBe(1);
    expect(await confd('--nonsense').code).toBe(2);
  });

  it('only prints what would change with --noop', async () => {
    await client.put('/app/a', 'new');
    await writeFile(outPath('x'), 'old\n');
    await writeResource(
      'x',
      '{{getv "/app/a"}}\n',
      `check_cmd = "touch ${outPath('checked')}"\nreload_cmd = "touch ${outPath('reloaded')}"`,
    );
    const { code, printed } = confd('--onetime', '--noop');
    expect(await code).toBe(0);
    expect(printed.join('')).toBe(`--- ${outPath('x')}\n+++ ${outPath('x')}\n@@ -1 +1 @@\n-old\n+new\n`);
    expect(await readdir(join(directory, 'out'))).toEqual(['x']);
    expect(read('x')).toBe('old\n');
    expect(renders[0]?.noop).toBe(true);
  });

  it('runs no commands with --sync-only, and keeps staged files with --keep-stage-file', async () => {
    await client.put('/app/a', '1');
    await writeResource('x', '{{getv "/app/a"}}', `check_cmd = "exit 1"\nreload_cmd = "touch ${outPath('reloaded')}"`);
    expect(await confd('--onetime', '--keep-stage-file').code).toBe(1);
    const kept = await readdir(join(directory, 'out'));
    expect(kept).toEqual([expect.stringMatching(/^\.x\.[0-9a-f]{16}$/)]);
    expect(await readFile(outPath(kept[0]!), 'utf8')).toBe('1');
    expect(await confd('--onetime', '--sync-only').code).toBe(0);
    expect(read('x')).toBe('1');
    expect(existsSync(outPath('reloaded'))).toBe(false);
  });

  it('connects to --node, and reports an invalid address or a missing certificate file', async () => {
    await client.put('/app/a', '1');
    await writeResource('x', '{{getv "/app/a"}}');
    const errors: string[] = [];
    const run = (...argv: string[]) =>
      runConfd(['--onetime', '--confdir', directory, ...argv], new AbortController().signal, {
        environment: {},
        log: silentLogger,
        complain: (text) => errors.push(text),
      });
    expect(await run('--node', `http://${store.endpoint}`)).toBe(0);
    expect(read('x')).toBe('1');
    expect(await run('--node', 'ftp://x')).toBe(2);
    expect(await run('--client-ca-keys', '/no/such.pem')).toBe(2);
    expect(errors.map((text) => text.split('\n')[0])).toEqual([
      expect.stringMatching(/^roster confd: --node: /),
      expect.stringMatching(/^roster confd: cannot read --client-ca-keys: ENOENT/),
    ]);
  });

  it('keeps rendering with --watch until it is stopped', async () => {
    await client.put('/prod/app/a', '1');
    await writeResource('x', '{{getv "/app/a"}}', 'prefix = "/ignored"');
    const { code, stop } = confd('--watch', '--prefix', '/prod', '--wait', '5ms');
    await expect.poll(() => read('x')).toBe('1');
    await client.put('/prod/app/a', '2');
    await expect.poll(() => read('x')).toBe('2');
    stop.abort();
    expect(await code).toBe(0);
  });
});
