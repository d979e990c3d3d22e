import { once } from 'node:events';
import { chmod, rename, rm, stat, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { SecretKeys } from '../../../client/secrets/secret-keys.ts';
import { runConfd } from '../../../confd/program/cli.ts';
import { PUBLISHED_PREFIX, type PublishedTemplate } from '../../../model/renderer-report.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { SPRING } from '../../support/spring-values.ts';
import { Workshop } from '../workshop.ts';

const SECRET = 'correct-horse';
/** Matches the secret in any letter case or base64-encoded. */
const ANY_FORM = /correct.horse|Y29ycmVjdC1ob3Jz/i;
const [K1, K2] = [SecretKeys.newLine('k1'), SecretKeys.newLine('k2')];
const seal = (text: string, line = K1) => SecretKeys.parse(line, 'team.key').seal(text);
const SEALED = seal(SECRET);
const PASSWORD = '{{getv "/app/password"}}';

describe('a renderer with encrypted values', () => {
  const shop = new Workshop();
  const keyFile = () => join(shop.folder, 'team.key');
  const socket = () => join(shop.folder, 'status.sock');
  /** Everything that renderers have logged, printed or published during the current test. */
  let said = '';
  let stop: AbortController;
  let watching: Promise<number> | undefined;

  const writeKeys = async (text: string) => {
    await writeFile(`${keyFile()}.new`, text, { mode: 0o600 });
    await rename(`${keyFile()}.new`, keyFile());
  };
  const define = async (template: string, more = '', above = '') => {
    await shop.template('x', template);
    await shop.resource('x', `${above}\n[[template]]\nsrc = "x"\ndest = "OUT/x"\nkeys = ["/app"]\n${more}\n`);
  };
  const confd = async (...argv: string[]) => {
    let printed = '';
    const print = (text: string | Uint8Array) => {
      printed += Buffer.from(text).toString();
    };
    const keep = (fields: object, message: string) => {
      said += `${message} ${JSON.stringify(fields)}\n`;
    };
    const code = await runConfd(argv, stop.signal, {
      environment: { CONFD_CONFDIR: shop.folder, CONFD_SECRET_KEY_FILE: keyFile() },
      client: shop.client,
      log: { debug: keep, info: keep, warn: keep, error: keep },
      print,
      printBytes: print,
      complain: print,
    });
    said += printed;
    return { code, printed };
  };
  const onetime = (...argv: string[]) => confd('--onetime', '--timeout', '60s', ...argv);
  const watch = () => {
    watching = confd('--watch', '--publish', 'output', '--listen', socket()).then(({ code }) => code);
  };
  const status = () => confd('status', '--listen', socket());
  const published = async () => {
    const [pair] = (await shop.client.getPrefix(PUBLISHED_PREFIX)).kvs;
    const text = pair === undefined ? '{}' : Buffer.from(pair.value).toString();
    said += text;
    return JSON.parse(text) as Partial<PublishedTemplate>;
  };
  const error = async () => (await published()).error ?? '';
  const modeOf = async (name: string) => (await stat(shop.out(name))).mode & 0o777;

  beforeEach(async () => {
    said = '';
    stop = new AbortController();
    watching = undefined;
    await writeKeys(`${K1}${SPRING.lines}`);
    await shop.put({ '/app/password': SEALED });
  });
  afterEach(async () => {
    stop.abort();
    await watching;
    expect.soft(said).not.toMatch(ANY_FORM);
  });

  it.each([
    ['go', '{{toUpper (getv "/app/password")}}{{range gets "/app/db/*"}} {{.Value}}{{end}}'],
    ['handlebars', '{{toUpper (getv "/app/password")}}{{#gets "/app/db/*"}} {{value}}{{/gets}}'],
  ])('decrypts values in the target of a %s template but displays them encrypted', async (engine, template) => {
    await shop.put({ '/app/db/spring': SPRING.value, '/app/db/url': `pg://web:${SEALED}@db1` });
    await define(template, `engine = "${engine}"`);
    const output = `${SEALED.toUpperCase()} ${SPRING.value} pg://web:${SEALED}@db1`;
    expect(await onetime('--stdout')).toEqual({ code: 0, printed: output });
    expect((await onetime('--noop')).printed).toContain(`+${output}`);
    watch();
    await expect.poll(published).toMatchObject({ state: 'ok', output, reads: ['/app/db/', '/app/password'] });
    expect(shop.read('x')).toBe(`CORRECT-HORSE ${SPRING.secret} pg://web:${SECRET}@db1`);
  });

  it('decrypts the value for each for_each file, and redacts a file that would be removed', async () => {
    await shop.template('x', '{{.Value}}\n');
    await shop.resource('x', '[template]\nsrc = "x"\ndest = "OUT/{{name}}"\nfor_each = "/app"\n');
    await shop.put({ '/app/port': '80' });
    await onetime();
    expect(shop.read('password')).toBe(`${SECRET}\n`);
    expect([await modeOf('password'), await modeOf('port')]).toEqual([0o600, 0o644]);
    await shop.client.delete('/app/password');
    expect((await onetime('--noop')).printed).toContain('-(hidden)\n');
  });

  it('hides the output of a template that needs the plaintext to render', async () => {
    await shop.put({ '/app/db': seal(JSON.stringify({ password: SECRET })) });
    await define('{{(json (getv "/app/db")).password}}', 'engine = "go"');
    watch();
    await expect.poll(published).toMatchObject({ state: 'ok', output: expect.stringMatching(/^\(hidden: /) });
    expect(shop.read('x')).toBe(SECRET);
  });

  it('redacts the file on disk in diffs, even without the key file or after a template change', async () => {
    await define(`[db]\npassword=${PASSWORD}\n`);
    await onetime();
    expect(await onetime('--noop')).toEqual({ code: 0, printed: '' });
    const next = seal(`${SECRET}2`);
    await shop.put({ '/app/password': next });
    for (const more of [[], ['--secret-key-file=']]) {
      expect((await onetime('--noop', ...more)).printed).toContain(` [db]\n-(hidden)\n+password=${next}\n`);
    }
    await define('[db]\n');
    expect((await onetime('--noop')).printed).toContain(' [db]\n-(hidden)\n');
  });

  it('redacts the secret when publishing a file that remains on disk', async () => {
    await define(`${PASSWORD}\nport={{getv "/app/port" "80"}}\n`, 'check_cmd = "grep -q port=80 {{src}}"');
    await onetime();
    await shop.put({ '/app/port': '99' });
    watch();
    await expect.poll(published).toMatchObject({ output: `${SEALED}\nport=99\n`, current: `${SEALED}\n(hidden)\n` });
  });

  it.each([
    [
      'go',
      '{{getv (toUpper (getv "/app/password"))}}',
      /x:1:\d+: executing "x" at <getv .*>: error details are hidden/,
    ],
    ['handlebars', '{{getv (base64Encode (getv "/app/password"))}}', /x: getv: error details are hidden/],
    ['go', `${PASSWORD}{{getv "/app/port"}}`, /key does not exist: \/app\/port/],
    ['handlebars', `${PASSWORD}{{getv "/app/port"}}`, /getv: .*\/app\/port/],
  ])('reports only error details that do not depend on the secret: %s, %s', async (engine, template, message) => {
    await define(template, `engine = "${engine}"`);
    watch();
    await expect.poll(error).toMatch(message);
    expect((await status()).printed).toContain('render');
  });

  it('watches a key whose name is derived from a secret without revealing the name', async () => {
    await define('{{getv (printf "/app/%s" (getv "/app/password")) "none"}}', 'engine = "go"');
    watch();
    await expect.poll(published).toMatchObject({ state: 'ok' });
    expect(await published()).not.toHaveProperty('reads');
    await shop.put({ [`/app/${SECRET}`]: 'found' });
    await expect.poll(() => shop.read('x')).toBe('found');
  });

  it('also decrypts values for the last good version of a template', async () => {
    await define(`good ${PASSWORD}`, 'check_cmd = "grep good {{src}}"');
    watch();
    await expect.poll(published).toMatchObject({ state: 'ok' });
    await shop.template('x', 'bad');
    await expect.poll(error).toMatch(/^check: .*still using the last working version/);
    const next = seal(`${SECRET}2`);
    await shop.put({ '/app/password': next });
    await expect.poll(published).toMatchObject({ output: `good ${next}` });
    expect(shop.read('x')).toBe(`good ${SECRET}2`);
  });

  it.each([
    ['check_cmd', 'check_cmd = "base64 {{src}}; false"', ''],
    ['a common check_cmd', '', 'check_cmd = "cat OUT/x >&2; false"'],
    ['reload_cmd', '', 'reload_cmd = "cat OUT/x; false"'],
    ['probe_cmd', '', 'reload_cmd = "true"\nprobe_cmd = "cat OUT/x; false"\nprobe_cmd_timeout = "500ms"'],
    ['output_format', 'output_format = "json"', ''],
  ])('hides the output of %s', async (_name, more, above) => {
    await define(PASSWORD, more, above);
    watch();
    await expect.poll(error).toMatch(/hidden because (?:it|they) may contain a secret/);
  });

  it('hides the reload_url response body', async () => {
    const service = createServer((_request, response) => response.writeHead(500).end(shop.read('x')));
    onTestFinished(() => void service.close());
    await once(service.listen(0, '127.0.0.1'), 'listening');
    await define(PASSWORD, '', `reload_url = "http://127.0.0.1:${(service.address() as AddressInfo).port}/"`);
    expect((await onetime()).code).toBe(1);
    expect(said).toContain('status 500: (output hidden');
  });

  it('denies other users access to the target, staged file and backup unless the resource sets a mode', async () => {
    await writeFile(shop.out('x'), 'earlier');
    await chmod(shop.out('x'), 0o644);
    await define(PASSWORD, 'backup = true\ncheck_cmd = "cp -p {{src}} OUT/staged"');
    await onetime();
    expect(await Promise.all(['x', 'staged', 'x.bak'].map(modeOf))).toEqual([0o640, 0o640, 0o600]);
    expect(said).toContain('removing access for other users because the file contains a secret');
    await define(PASSWORD, 'mode = "0644"');
    await onetime();
    expect(await modeOf('x')).toBe(0o644);
  });

  it('stages the encrypted value in a preview', async () => {
    await define(PASSWORD);
    await onetime('--noop', '--keep-stage-file');
    expect((await shop.files()).map((name) => shop.read(name))).toEqual([SEALED]);
  });

  it('keeps the file while a decryption key is missing, and does not reload for a re-encrypted value', async () => {
    await define(PASSWORD, '', 'reload_cmd = "echo reloaded >> OUT/reloads"');
    watch();
    await expect.poll(published).toMatchObject({ state: 'ok' });
    const renewed = seal(SECRET, K2);
    await shop.put({ '/app/password': renewed });
    await expect.poll(error).toBe(`render: /app/password: encrypted with key k2, which is not in ${keyFile()}`);
    expect(shop.read('x')).toBe(SECRET);
    await writeKeys(K2 + K1);
    await expect.poll(published).toMatchObject({ state: 'ok', output: renewed });
    expect(shop.lines('reloads')).toEqual(['reloaded']);
    await writeKeys(K1);
    await expect.poll(error).toContain('encrypted with key k2');
  });

  it('keeps the previous decryption keys and reports it while the key file is unusable', async () => {
    await define(PASSWORD);
    watch();
    await expect.poll(published).toMatchObject({ state: 'ok' });
    await chmod(keyFile(), 0o644);
    await shop.put({ '/app/password': seal(`${SECRET}2`) });
    await expect.poll(() => shop.read('x')).toBe(`${SECRET}2`);
    await expect
      .poll(status)
      .toEqual({ code: 1, printed: expect.stringContaining('still using the previous decryption keys') });
    await chmod(keyFile(), 0o600);
    await expect.poll(status).toMatchObject({ code: 0 });
  });

  it('fails to start if the key file is missing, and warns if none is configured', async () => {
    await define(PASSWORD);
    await rm(keyFile());
    const printed = expect.stringContaining('team.key: no such file');
    expect(await onetime()).toEqual({ code: 2, printed });
    expect(await confd('--check-config')).toEqual({ code: 1, printed });
    expect(await shop.files()).toEqual([]);
    await onetime('--secret-key-file=');
    expect(shop.read('x')).toBe(SEALED);
    expect(said).toContain('/app/password is left encrypted');
  });

  it('runs a canary release that contains a secret, and rejects one that it cannot decrypt', async () => {
    const publish = async (...args: string[]) => {
      const env = { ETCDCTL_ENDPOINTS: shop.endpoint, ETCDCTL_COMMAND_TIMEOUT: '60s' };
      expect(await rosterctl(['config', 'publish', ...args, '-m', 'Why'], { env })).toMatchObject({ code: 0 });
    };
    await publish('/app/');
    await define(PASSWORD);
    watch();
    await expect.poll(published).toMatchObject({ runs: { '/app/': 1 } });
    await publish('/app/', `password=${seal(`${SECRET}2`)}`, '--canary', '1');
    await expect.poll(published).toMatchObject({ runs: { '/app/': 2 } });
    await expect.poll(() => shop.read('x')).toBe(`${SECRET}2`);
    await publish('/app/@2');
    await publish('/app/', `password=${seal(`${SECRET}3`, K2)}`, '--canary', '1');
    const refusal = { release: 3, why: expect.stringContaining('encrypted with key k2') };
    await expect.poll(published).toMatchObject({ state: 'ok', runs: { '/app/': 2 }, refuses: { '/app/': refusal } });
    await expect.poll(() => shop.read('x')).toBe(`${SECRET}2`);
  });
});
