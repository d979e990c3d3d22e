import { once } from 'node:events';
import { chmod, rename, rm, stat, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { SecretKeys } from '../../../client/secrets/secret-keys.ts';
import { runConfd } from '../../../confd/cli/cli.ts';
import { PUBLISHED_PREFIX, type PublishedTemplate } from '../../../model/renderer-report.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { SPRING } from '../../support/spring-values.ts';
import { RendererFixture } from '../renderer-fixture.ts';

const SECRET = 'correct-horse';
/** Matches the secret in any letter case or base64-encoded. */
const SECRET_PATTERN = /correct.horse|Y29ycmVjdC1ob3Jz/i;
const [K1, K2] = [SecretKeys.generateKeyLine('k1'), SecretKeys.generateKeyLine('k2')];
const encrypt = (text: string, line = K1) => SecretKeys.parse(line, 'team.key').encrypt(text);
const ENCRYPTED_SECRET = encrypt(SECRET);
const PASSWORD_TEMPLATE = '{{getv "/app/password"}}';

describe('a renderer with encrypted values', () => {
  const fixture = new RendererFixture();
  const keyFile = () => join(fixture.directory, 'team.key');
  const socket = () => join(fixture.directory, 'status.sock');
  /** Everything that renderers have logged, printed or published during the current test. */
  let transcript = '';
  let stop: AbortController;
  let watching: Promise<number> | undefined;

  const writeKeys = async (text: string) => {
    await writeFile(`${keyFile()}.new`, text, { mode: 0o600 });
    await rename(`${keyFile()}.new`, keyFile());
  };
  const define = async (template: string, templateFields = '', commonFields = '') => {
    await fixture.writeTemplate('x', template);
    await fixture.writeResource(
      'x',
      `${commonFields}\n[[template]]\nsrc = "x"\ndest = "OUT/x"\nkeys = ["/app"]\n${templateFields}\n`,
    );
  };
  const confd = async (...argv: string[]) => {
    let printed = '';
    const print = (text: string | Uint8Array) => {
      printed += Buffer.from(text).toString();
    };
    const record = (fields: object, message: string) => {
      transcript += `${message} ${JSON.stringify(fields)}\n`;
    };
    const code = await runConfd(argv, stop.signal, {
      environment: { CONFD_CONFDIR: fixture.directory, CONFD_SECRET_KEY_FILE: keyFile() },
      client: fixture.client,
      log: { debug: record, info: record, warn: record, error: record },
      print,
      printBytes: print,
      complain: print,
    });
    transcript += printed;
    return { code, printed };
  };
  const onetime = (...argv: string[]) => confd('--onetime', '--timeout', '60s', ...argv);
  const watch = () => {
    watching = confd('--watch', '--publish', 'output', '--listen', socket()).then(({ code }) => code);
  };
  const status = () => confd('status', '--listen', socket());
  const readPublished = async () => {
    const [pair] = (await fixture.client.getPrefix(PUBLISHED_PREFIX)).kvs;
    const text = pair === undefined ? '{}' : Buffer.from(pair.value).toString();
    transcript += text;
    return JSON.parse(text) as Partial<PublishedTemplate>;
  };
  const readError = async () => (await readPublished()).error ?? '';
  const readMode = async (name: string) => (await stat(fixture.outPath(name))).mode & 0o777;

  beforeEach(async () => {
    transcript = '';
    stop = new AbortController();
    watching = undefined;
    await writeKeys(`${K1}${SPRING.lines}`);
    await fixture.put({ '/app/password': ENCRYPTED_SECRET });
  });
  afterEach(async () => {
    stop.abort();
    await watching;
    expect.soft(transcript).not.toMatch(SECRET_PATTERN);
  });

  it.each([
    ['go', '{{toUpper (getv "/app/password")}}{{range gets "/app/db/*"}} {{.Value}}{{end}}'],
    ['handlebars', '{{toUpper (getv "/app/password")}}{{#gets "/app/db/*"}} {{value}}{{/gets}}'],
  ])('decrypts values in the target of a %s template but displays them encrypted', async (engine, template) => {
    await fixture.put({ '/app/db/spring': SPRING.value, '/app/db/url': `pg://web:${ENCRYPTED_SECRET}@db1` });
    await define(template, `engine = "${engine}"`);
    const output = `${ENCRYPTED_SECRET.toUpperCase()} ${SPRING.value} pg://web:${ENCRYPTED_SECRET}@db1`;
    expect(await onetime('--stdout')).toEqual({ code: 0, printed: output });
    expect((await onetime('--noop')).printed).toContain(`+${output}`);
    watch();
    await expect.poll(readPublished).toMatchObject({ state: 'ok', output, reads: ['/app/db/', '/app/password'] });
    expect(fixture.read('x')).toBe(`CORRECT-HORSE ${SPRING.secret} pg://web:${SECRET}@db1`);
  });

  it('decrypts the value for each for_each file, and redacts a file that would be removed', async () => {
    await fixture.writeTemplate('x', '{{.Value}}\n');
    await fixture.writeResource('x', '[template]\nsrc = "x"\ndest = "OUT/{{name}}"\nfor_each = "/app"\n');
    await fixture.put({ '/app/port': '80' });
    await onetime();
    expect(fixture.read('password')).toBe(`${SECRET}\n`);
    expect([await readMode('password'), await readMode('port')]).toEqual([0o600, 0o644]);
    await fixture.client.delete('/app/password');
    expect((await onetime('--noop')).printed).toContain('-(hidden)\n');
  });

  it('hides the output of a template that needs the plaintext to render', async () => {
    await fixture.put({ '/app/db': encrypt(JSON.stringify({ password: SECRET })) });
    await define('{{(json (getv "/app/db")).password}}', 'engine = "go"');
    watch();
    await expect.poll(readPublished).toMatchObject({ state: 'ok', output: expect.stringMatching(/^\(hidden: /) });
    expect(fixture.read('x')).toBe(SECRET);
  });

  it('redacts the file on disk in diffs, even without the key file or after a template change', async () => {
    await define(`[db]\npassword=${PASSWORD_TEMPLATE}\n`);
    await onetime();
    expect(await onetime('--noop')).toEqual({ code: 0, printed: '' });
    const next = encrypt(`${SECRET}2`);
    await fixture.put({ '/app/password': next });
    for (const extraArgs of [[], ['--secret-key-file=', '--allow-encrypted']]) {
      expect((await onetime('--noop', ...extraArgs)).printed).toContain(` [db]\n-(hidden)\n+password=${next}\n`);
    }
    await define('[db]\n');
    expect((await onetime('--noop')).printed).toContain(' [db]\n-(hidden)\n');
  });

  it('redacts the secret when publishing a file that remains on disk', async () => {
    await define(`${PASSWORD_TEMPLATE}\nport={{getv "/app/port" "80"}}\n`, 'check_cmd = "grep -q port=80 {{src}}"');
    await onetime();
    await fixture.put({ '/app/port': '99' });
    watch();
    await expect
      .poll(readPublished)
      .toMatchObject({ output: `${ENCRYPTED_SECRET}\nport=99\n`, current: `${ENCRYPTED_SECRET}\n(hidden)\n` });
  });

  it.each([
    [
      'go',
      '{{getv (toUpper (getv "/app/password"))}}',
      /x:1:\d+: executing "x" at <getv .*>: error details are hidden/,
    ],
    ['handlebars', '{{getv (base64Encode (getv "/app/password"))}}', /x: getv: error details are hidden/],
    ['go', `${PASSWORD_TEMPLATE}{{getv "/app/port"}}`, /key does not exist: \/app\/port/],
    ['handlebars', `${PASSWORD_TEMPLATE}{{getv "/app/port"}}`, /getv: .*\/app\/port/],
  ])('reports only error details that do not depend on the secret: %s, %s', async (engine, template, message) => {
    await define(template, `engine = "${engine}"`);
    watch();
    await expect.poll(readError).toMatch(message);
    expect((await status()).printed).toContain('render');
  });

  it('watches a key whose name is derived from a secret without revealing the name', async () => {
    await define('{{getv (printf "/app/%s" (getv "/app/password")) "none"}}', 'engine = "go"');
    watch();
    await expect.poll(readPublished).toMatchObject({ state: 'ok' });
    expect(await readPublished()).not.toHaveProperty('reads');
    await fixture.put({ [`/app/${SECRET}`]: 'found' });
    await expect.poll(() => fixture.read('x')).toBe('found');
  });

  it('also decrypts values for the last good version of a template', async () => {
    await define(`good ${PASSWORD_TEMPLATE}`, 'check_cmd = "grep good {{src}}"');
    watch();
    await expect.poll(readPublished).toMatchObject({ state: 'ok' });
    await fixture.writeTemplate('x', 'bad');
    await expect.poll(readError).toMatch(/^check: .*still using the last working version/);
    const next = encrypt(`${SECRET}2`);
    await fixture.put({ '/app/password': next });
    await expect.poll(readPublished).toMatchObject({ output: `good ${next}` });
    expect(fixture.read('x')).toBe(`good ${SECRET}2`);
  });

  it.each([
    ['check_cmd', 'check_cmd = "base64 {{src}}; false"', ''],
    ['a shared check_cmd', '', 'check_cmd = "cat OUT/x >&2; false"'],
    ['reload_cmd', '', 'reload_cmd = "cat OUT/x; false"'],
    ['probe_cmd', '', 'reload_cmd = "true"\nprobe_cmd = "cat OUT/x; false"\nprobe_cmd_timeout = "500ms"'],
    ['output_format', 'output_format = "json"', ''],
  ])('hides the output of %s', async (_name, templateFields, commonFields) => {
    await define(PASSWORD_TEMPLATE, templateFields, commonFields);
    watch();
    await expect.poll(readError).toMatch(/hidden because (?:it|they) may contain a secret/);
  });

  it('hides the reload_url response body', async () => {
    const service = createServer((_request, response) => response.writeHead(500).end(fixture.read('x')));
    onTestFinished(() => void service.close());
    await once(service.listen(0, '127.0.0.1'), 'listening');
    await define(PASSWORD_TEMPLATE, '', `reload_url = "http://127.0.0.1:${(service.address() as AddressInfo).port}/"`);
    expect((await onetime()).code).toBe(1);
    expect(transcript).toContain('status 500: (output hidden');
  });

  it('denies other users access to the target, staged file and backup unless the resource sets a mode', async () => {
    await writeFile(fixture.outPath('x'), 'earlier');
    await chmod(fixture.outPath('x'), 0o644);
    await define(PASSWORD_TEMPLATE, 'backup = true\ncheck_cmd = "cp -p {{src}} OUT/staged"');
    await onetime();
    expect(await Promise.all(['x', 'staged', 'x.bak'].map(readMode))).toEqual([0o640, 0o640, 0o600]);
    expect(transcript).toContain('removing access for other users because the file contains a secret');
    await define(PASSWORD_TEMPLATE, 'mode = "0644"');
    await onetime();
    expect(await readMode('x')).toBe(0o644);
  });

  it('stages the encrypted value in a preview', async () => {
    await define(PASSWORD_TEMPLATE);
    await onetime('--noop', '--keep-stage-file');
    expect((await fixture.listFiles()).map((name) => fixture.read(name))).toEqual([ENCRYPTED_SECRET]);
  });

  it('keeps the file while a decryption key is missing, and does not reload for a re-encrypted value', async () => {
    await define(PASSWORD_TEMPLATE, '', 'reload_cmd = "echo reloaded >> OUT/reloads"');
    watch();
    await expect.poll(readPublished).toMatchObject({ state: 'ok' });
    const reencrypted = encrypt(SECRET, K2);
    await fixture.put({ '/app/password': reencrypted });
    await expect.poll(readError).toBe(`render: /app/password: encrypted with key k2, which is not in ${keyFile()}`);
    expect(fixture.read('x')).toBe(SECRET);
    await writeKeys(K2 + K1);
    await expect.poll(readPublished).toMatchObject({ state: 'ok', output: reencrypted });
    expect(fixture.readLines('reloads')).toEqual(['reloaded']);
    await writeKeys(K1);
    await expect.poll(readError).toContain('encrypted with key k2');
  });

  it('keeps the previous decryption keys and reports an error while the key file is unusable', async () => {
    await define(PASSWORD_TEMPLATE);
    watch();
    await expect.poll(readPublished).toMatchObject({ state: 'ok' });
    await chmod(keyFile(), 0o644);
    await fixture.put({ '/app/password': encrypt(`${SECRET}2`) });
    await expect.poll(() => fixture.read('x')).toBe(`${SECRET}2`);
    await expect
      .poll(status)
      .toEqual({ code: 1, printed: expect.stringContaining('still using the previous decryption keys') });
    await chmod(keyFile(), 0o600);
    await expect.poll(status).toMatchObject({ code: 0 });
  });

  it('fails to start if the key file is missing, and writes ciphertext only on request', async () => {
    await define(PASSWORD_TEMPLATE);
    await rm(keyFile());
    const printed = expect.stringContaining('team.key: no such file');
    expect(await onetime()).toEqual({ code: 2, printed });
    expect(await confd('--check-config')).toEqual({ code: 1, printed });
    expect(await fixture.listFiles()).toEqual([]);
    expect([(await onetime('--secret-key-file=')).code, fixture.read('x')]).toEqual([1, undefined]);
    await onetime('--secret-key-file=', '--allow-encrypted');
    expect(fixture.read('x')).toBe(ENCRYPTED_SECRET);
  });

  it('keeps the file and reports it if a value becomes encrypted and there is no key file', async () => {
    await fixture.put({ '/app/password': 'plain' });
    await define(PASSWORD_TEMPLATE);
    watching = confd('--watch', '--secret-key-file=').then(({ code }) => code);
    await expect.poll(() => fixture.read('x')).toBe('plain');
    await fixture.put({ '/app/password': ENCRYPTED_SECRET });
    await expect.poll(readError).toContain('/app/password: the value is encrypted');
    expect(fixture.read('x')).toBe('plain');
  });

  it.each([
    ['go', '{{range gets "/app/*"}}{{.Key}}{{end}} {{exists "/app/password"}}', '/app/password true'],
    ['go', '{{range gets "/app/*"}}{{.Value}}{{end}}', undefined],
    ['go', '{{toJson (gets "/app/*")}}', undefined],
    ['go', '{{getvs "/app/*"}}', undefined],
    ['go', '{{if eq (getv "/app/password") "on"}}on{{end}}', undefined],
    ['go', '{{range tree "app"}}{{.Key}}{{end}} {{keyExists "app/password"}}', 'password true'],
    ['go', '{{range tree "app"}}{{.Value}}{{end}}', undefined],
    ['handlebars', '{{#each (gets "/app/*")}}{{key}}{{/each}}', '/app/password'],
    ['handlebars', '{{#each (gets "/app/*")}}{{value}}{{/each}}', undefined],
  ])('without the key, renders %s %s only if it reads no encrypted value', async (engine, template, expected) => {
    await define(template, `engine = "${engine}"`);
    await writeKeys(K2);
    for (const flags of [['--secret-key-file='], []])
      expect([(await onetime(...flags)).code, fixture.read('x')]).toEqual([expected === undefined ? 1 : 0, expected]);
  });

  it('runs a canary release that contains a secret, and rejects one that it cannot decrypt', async () => {
    const publish = async (...args: string[]) => {
      const env = { ETCDCTL_ENDPOINTS: fixture.endpoint, ETCDCTL_COMMAND_TIMEOUT: '60s' };
      expect(await rosterctl(['config', 'publish', ...args, '-m', 'Why'], { env })).toMatchObject({ code: 0 });
    };
    await publish('/app/');
    await define(PASSWORD_TEMPLATE);
    watch();
    await expect.poll(readPublished).toMatchObject({ runs: { '/app/': 1 } });
    await publish('/app/', `password=${encrypt(`${SECRET}2`)}`, '--canary', '1');
    await expect.poll(readPublished).toMatchObject({ runs: { '/app/': 2 } });
    await expect.poll(() => fixture.read('x')).toBe(`${SECRET}2`);
    await publish('/app/@2');
    await publish('/app/', `password=${encrypt(`${SECRET}3`, K2)}`, '--canary', '1');
    const rejection = { release: 3, why: expect.stringContaining('encrypted with key k2') };
    await expect
      .poll(readPublished)
      .toMatchObject({ state: 'ok', runs: { '/app/': 2 }, refuses: { '/app/': rejection } });
    await expect.poll(() => fixture.read('x')).toBe(`${SECRET}2`);
  });
});
