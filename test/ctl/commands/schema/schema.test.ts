import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { connect } from '../../../../client/app/roster-client.ts';
import { rosterctl } from '../../run-ctl.ts';
import { type Store, stores } from '../../stores.ts';
import { createTempDirFactory } from '../../temp-dirs.ts';

const PORT_SCHEMA = '{"properties": {"port": {"type": "integer", "maximum": 65535}}}';
const makeTempDir = createTempDirFactory();

describe.each(stores)('config schema on %s', (name, start) => {
  let store: Store;
  const ctl = (line: string, stdin = '') => rosterctl(['--endpoints', store.endpoint, ...line.split(' ')], { stdin });
  const setSchema = (prefix: string, schema = PORT_SCHEMA, flags = '') =>
    ctl(`config schema ${prefix} -${flags}`, schema);
  const readValue = async (key: string) => (await ctl(`get ${key} --print-value-only`)).stdout.trimEnd();

  beforeAll(async () => {
    store = await start();
    await vi.waitUntil(async () => (await setSchema('/first/')).code === 0, { timeout: 60_000 });
  });
  afterAll(() => store?.stop());

  it('sets a schema only if all existing values match, then shows and deletes it', async () => {
    await ctl('put /a/port http');
    expect(await setSchema('/a')).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(
        /^! \/a\/port: expected an integer\nError: cannot set the schema: 1 value does not match/,
      ),
    });
    await ctl('put /a/port 80');
    expect(await setSchema('/a', PORT_SCHEMA, ' --plan')).toMatchObject({
      code: 2,
      stdout: expect.stringContaining('Plan only'),
    });
    expect(await ctl('config schema /a/')).toMatchObject({ code: 1, stderr: 'Error: /a/ has no schema\n' });
    const enforcementNote =
      name === 'Roster' ? 'validates every write under /a/.' : 'only config publish and\napply enforce';
    expect(await setSchema('/a')).toMatchObject({ code: 0, stdout: expect.stringContaining(enforcementNote) });
    expect(await setSchema('/a', PORT_SCHEMA, ' --plan')).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('already'),
    });
    expect(JSON.parse((await ctl('config schema /a/')).stdout)).toEqual(JSON.parse(PORT_SCHEMA));
    expect((await ctl('config schema')).stdout).toBe('/a/\n/first/\n');
    expect((await ctl('config schema /a/db/')).stderr).toContain('inherits the schema for /a/');
    expect((await ctl('config schema /a/ --delete')).code).toBe(0);
    expect((await ctl('put /a/port http')).code).toBe(0);
  });

  it('skips values that are covered by a more specific schema', async () => {
    await setSchema('/b/inner/');
    await ctl('put /b/inner/port 80');
    expect((await setSchema('/b/', '{"additionalProperties": false}')).code).toBe(0);
  });

  it('accepts files with a BOM, UTF-16 encoding or YAML syntax', async () => {
    const files = {
      'bom.json': `\ufeff${PORT_SCHEMA}\r\n`,
      'wide.json': Buffer.from(`\ufeff${PORT_SCHEMA}`, 'utf16le'),
      'port.YML': '# Ports\r\nproperties:\r\n  port: { type: integer, maximum: 65535 }\r\n',
    };
    const path = await makeTempDir(files);
    for (const file of Object.keys(files)) {
      expect((await ctl(`config schema /c/${file}/ ${join(path, file)}`)).code).toBe(0);
      expect(JSON.parse((await ctl(`config schema /c/${file}/`)).stdout)).toEqual(JSON.parse(PORT_SCHEMA));
    }
  });

  it.each([
    ['', 'the file is empty'],
    ['{"properties": {} "a": 1}', 'invalid JSON: comma expected at line 1'],
    ['{"port": 8080}', 'standard input: '],
    ['{"listen": 8080}', 'the schema defines no keys'],
    [`{"properties": {}, "title": "${'a'.repeat(70_000)}"}`, 'schemas are limited to 64 KiB'],
  ])('explains why a schema file is invalid: %#', async (text, cause) => {
    expect(await setSchema('/d/', text)).toMatchObject({ code: 3, stderr: expect.stringContaining(cause) });
  });

  it('hints at the argument order if the file does not exist', async () => {
    expect((await ctl('config schema schema.json /no/web/')).stderr).toContain(
      'specify the prefix first, then the file',
    );
  });

  it("requires --force on service registration prefixes, and never applies to Roster's internal records", async () => {
    await ctl('put /own/web/1 10.0.0.1:80 --ttl 600');
    for (const prefix of ['/services/', '/catalog/web/', '/own/']) {
      expect(await setSchema(prefix)).toMatchObject({
        code: 1,
        stderr: expect.stringContaining('blocks all registrations'),
      });
      expect((await setSchema(prefix, PORT_SCHEMA, ' --force')).code).toBe(0);
    }
    for (const prefix of ['/', '/_roster/failures/'])
      expect((await setSchema(prefix, PORT_SCHEMA, ' --force')).code).toBe(128);
  });

  it('times out on a pattern with catastrophic backtracking', async () => {
    await ctl(`put /e/name ${'a'.repeat(100)}!`);
    expect(await setSchema('/e/', '{"properties": {"name": {"pattern": "^(a+)+$"}}}')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('/e/name: validation timed out'),
    });
  });

  it('blocks publish and apply before they write, including plans and canaries', async () => {
    await ctl('config publish /f/ port=80 -m first');
    await setSchema('/f/');
    const client = connect(store.endpoint);
    try {
      await client.config(['/f/'], { instance: 'web-1' });
      const path = await makeTempDir({ port: '70000', other: 'x' });
      for (const line of ['config publish /f/ port=70000 other=x', `apply ${path} --prefix /f/ --force`]) {
        for (const flags of ['-m why', '--plan', '-m why --canary 1']) {
          expect(await ctl(`${line} ${flags}`), `${line} ${flags}`).toMatchObject({
            code: 1,
            stderr: expect.stringContaining('! /f/port: expected at most 65535\nError: 1 value does not match'),
          });
        }
      }
      expect([await readValue('/f/port'), await readValue('/f/other')]).toEqual(['80', '']);
    } finally {
      client.close();
    }
  });

  it('names the schema that blocks a rollback, and never blocks aborting a canary', async () => {
    await ctl('config publish /g/ port=http -m first');
    await ctl('config publish /g/ port=80 -m second');
    const client = connect(store.endpoint);
    try {
      await client.config(['/g/'], { instance: 'web-1' });
      await expect.poll(async () => (await ctl('config publish /g/ port=any -m try --canary 1')).code).toBe(0);
      await setSchema('/g/');
      expect((await ctl('config publish /g/@3')).code).toBe(1);
      expect((await ctl('config publish /g/@2')).stdout).toContain('Aborted the canary for release 3');
    } finally {
      client.close();
    }
    expect((await ctl('config publish /g/@1')).stderr).toContain('rosterctl config schema /g/ --delete');
    await ctl('config schema /g/ --delete');
    expect((await ctl('config publish /g/@1')).code).toBe(0);
    expect(await readValue('/g/port')).toBe('http');
  });
});
