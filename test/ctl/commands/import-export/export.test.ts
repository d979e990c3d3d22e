import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { Client, type KeyValue } from '../../../../client/index.ts';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import { KeyValue as KeyValueType } from '../../../../core/wire/messages.ts';
import type { ExportEntry } from '../../../../ctl/commands/import-export/export-file.ts';
import {
  EXPORT_FOOTER,
  formatExportEntry,
  formatExportHeader,
} from '../../../../ctl/commands/import-export/export-text.ts';
import { validateExportFile } from '../../../../ctl/commands/import-export/validated-file.ts';
import { startEmbedded } from '../../../support/embedded.ts';
import { startEtcd } from '../../../support/etcd.ts';
import { findPeer } from '../../../support/peers.ts';
import { scaleRuns } from '../../../support/tier.ts';
import { putMany } from '../../put-many.ts';
import { type RunOptions, rosterctl } from '../../run-ctl.ts';

let dir: string;
let path: string;
beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'rosterctl-export-'));
  path = join(dir, 'keys.json');
});
afterAll(() => rm(dir, { recursive: true, force: true }));

const parseEntries = async (text: string | Uint8Array): Promise<ExportEntry[]> => {
  await writeFile(path, text);
  const all: ExportEntry[] = [];
  for await (const entries of (await validateExportFile(path, 'keys.json')).entries()) all.push(...entries);
  return all;
};

describe('the export format', () => {
  it('round-trips arbitrary keys and values', async () => {
    const octets = fc.oneof(fc.string({ unit: 'grapheme' }).map(Buffer.from), fc.uint8Array().map(Buffer.from));
    const lease = fc.option(fc.bigInt({ min: 1n, max: 2n ** 63n - 1n }), { nil: 0n });
    const pair = fc.record({ key: octets.filter(({ length }) => length > 0), value: octets, lease });
    const pairs = fc.uniqueArray(pair, { selector: ({ key }) => key.toString('latin1') });
    await fc.assert(
      fc.property(pairs, async (list) => {
        const kvs: KeyValue[] = list
          .map((item) => ({ ...createDefaultMessage(KeyValueType), ...item, key: item.key.toString('latin1') }))
          .sort((a, b) => (a.key < b.key ? -1 : 1));
        const text = kvs.map((kv, i) => formatExportEntry(kv, i === 0, kv.lease === 0n ? undefined : 60)).join('');
        const read = await parseEntries(formatExportHeader('') + text + EXPORT_FOOTER);
        expect(read.map(({ key, value, lease: id }) => ({ key, value: Buffer.from(value), lease: id ?? 0n }))).toEqual(
          kvs.map(({ key, value, lease: id }) => ({ key, value: Buffer.from(value), lease: id })),
        );
      }),
      { numRuns: scaleRuns(50) },
    );
  });

  it('accepts the encodings, line endings and formatting that editors produce', async () => {
    const text =
      '{\n  "prefix": "/ä/",\n  "keys": {\n    "/ä/1": "é😀",\n    "/ä/2": { "lines": ["a", "b"] }\n  }\n}\n';
    const utf16 = Buffer.from(`\ufeff${text}`, 'utf16le');
    const forms = {
      plain: text,
      mark: `\ufeff${text}`,
      crlf: text.replaceAll('\n', '\r\n'),
      'one line': text.replaceAll('\n', ' '),
      'sorted by jq': '{"keys":{"/ä/2":{"lines":["a","b"]},"/ä/1":"é😀"},"prefix":"/ä/"}',
      'UTF-16': utf16,
      'UTF-16, big-endian': Buffer.from(utf16).swap16(),
    };
    for (const [form, bytes] of Object.entries(forms)) {
      const read = (await parseEntries(bytes)).map(({ key, value }) => [
        Buffer.from(key, 'latin1').toString(),
        Buffer.from(value).toString(),
      ]);
      expect({ form, read }).toEqual({
        form,
        read: [
          ['/ä/1', 'é😀'],
          ['/ä/2', 'a\nb'],
        ],
      });
    }
  });

  it('reports the line and column of an error', async () => {
    const wrapInKeys = (lines: string) => `{ "keys": {\n${lines}\n} }`;
    const invalidInputs: [string | Uint8Array, string][] = [
      ['', 'line 1, column 1: expected { at the start of the file; found the end of the file'],
      ['{}', 'line 1, column 1: missing field "keys"'],
      ['{ "/a": "1" }', 'line 1, column 3: unknown field "/a"; keys belong inside "keys": { }'],
      [wrapInKeys('"/a": "1", // port'), 'line 2, column 12: comments are not allowed in JSON'],
      [wrapInKeys('# port\n"/a": "1"'), 'line 2, column 1: comments are not allowed in JSON'],
      [wrapInKeys('"/a": "1",'), 'line 3, column 1: trailing comma before } is not allowed'],
      [wrapInKeys('"/a": "1"\n"/b": "2"'), 'line 3, column 1: expected , or }, found "/b"'],
      [wrapInKeys('"/a": 8080'), 'line 2, column 7: values must be strings; use "8080"'],
      [wrapInKeys('"/a": \'1\''), 'line 2, column 7: strings must use double quotes (")'],
      [wrapInKeys('“/a”: "1"'), 'line 2, column 1: replace this curly quote with a straight quote (")'],
      [wrapInKeys('"/a": "1,\n"/b": "2"'), 'line 2, column 7: unterminated string'],
      [wrapInKeys('"/a": "C:\\dir"'), 'line 2, column 10: backslashes in strings must be escaped as \\\\'],
      [wrapInKeys('"/a": "x\ty"'), 'line 2, column 9: control characters in strings must be escaped as \\u00XX'],
      [wrapInKeys('"/a": "1",\n"/b": "2",\n"/a": "3"'), 'line 4, column 1: duplicate key (first defined on line 2)'],
      [wrapInKeys('"/a": { "base64": "x" }'), 'line 2, column 19: invalid base64'],
      [wrapInKeys('"/a": { "value": "x", "lease": "1f" }'), 'line 2, column 7: "lease" and "ttl" must be set together'],
      [
        `{ "prefix": "/a/", ${wrapInKeys('"/b": "1"').slice(1)}`,
        'line 2, column 1: key does not start with the "prefix"',
      ],
      [
        Buffer.from(wrapInKeys('"/a": "1",\n"/b": "M\xfcller"'), 'latin1'),
        'line 3 is not valid UTF-8: save the file as UTF-8',
      ],
      [Buffer.from(wrapInKeys(`${'\n'.repeat(300_000)}"/b": "M\xfcller"`), 'latin1'), 'line 300002 is not valid UTF-8'],
      [Buffer.from(wrapInKeys('"/a": "1"'), 'utf16le'), 'line 1 contains a NUL byte'],
      [`${wrapInKeys('"/a": "1"')}\n}`, 'line 4, column 1: expected the file to end after the closing }; found }'],
      ['{ "rosterExport": 2, "keys": {} }', 'line 1, column 19: unsupported format version 2; expected 1'],
    ];
    for (const [text, message] of invalidInputs) {
      await expect(parseEntries(text), message).rejects.toThrow(`keys.json, ${message}`);
    }
  });
});

const etcd = findPeer('etcd');
const stores: [string, () => Promise<{ endpoint: string; stop(): Promise<void> }>][] = [
  ['Roster', () => startEmbedded()],
];
if (etcd !== undefined) stores.push(['etcd', () => startEtcd(etcd)]);

describe.each(stores)('export and import on %s', (_name, start) => {
  let store: { endpoint: string; stop(): Promise<void> };
  let client: Client;
  const ctl = (line: string, options: RunOptions = {}) =>
    rosterctl(line.split(' '), { env: { ETCDCTL_ENDPOINTS: store.endpoint }, ...options });
  const readValues = async (prefix = '/') => {
    const { kvs } = await client.getPrefix(prefix);
    return Object.fromEntries(kvs.map(({ key, value }) => [key, Buffer.from(value).toString('latin1')]));
  };

  beforeAll(async () => {
    store = await start();
    client = new Client({ endpoints: [store.endpoint], timeoutMs: 30_000 });
  });
  afterEach(() => client.delete('/', { prefix: true }));
  afterAll(async () => {
    client?.close();
    await store?.stop();
  });

  it('write readable JSON and read it back', async () => {
    await client.put('/a/port', '80');
    await client.put('/a/conf', 'one\ntwo\n');
    await client.put('/a/bin', new Uint8Array([0, 255]));
    await client.put('/b', 'elsewhere');
    const exported = await ctl('export --prefix /a/');
    const text = `{
  "rosterExport": 1,
  "prefix": "/a/",
  "keys": {
    "/a/bin": {
      "base64": "AP8="
    },
    "/a/conf": {
      "lines": [
        "one",
        "two",
        ""
      ]
    },
    "/a/port": "80"
  }
}
`;
    expect(exported).toEqual({ code: 0, stdout: text, stderr: '' });
    await writeFile(path, text);
    const before = await readValues();
    expect((await ctl(`import ${path}`)).stdout).toContain('3 unchanged\nNothing to change.');

    await client.delete('/a/', { prefix: true });
    await client.put('/a/port', '81');
    await client.put('/a/extra', '1');
    const plan = '+ /a/bin  "\\x00\\xff"\n+ /a/conf  "one\\ntwo\\n"\n- /a/extra  "1"\n~ /a/port\n    "81" -> "80"\n\n';
    const dry = await ctl(`import ${path} --prune --dry-run`);
    expect(dry.stdout).toBe(
      `${plan}2 to create, 1 to change, 1 to delete, 0 unchanged\nDry run: nothing was changed.\n`,
    );
    expect((await ctl(`import ${path} --yes`)).stdout).toContain('Changed 3 keys in 1 transaction.');
    expect(await readValues()).toEqual({ ...before, '/a/extra': '1' });
    expect((await ctl('import - --yes --prune', { stdin: text })).stdout).toContain('Changed 1 key in 1 transaction.');
    expect(await readValues()).toEqual(before);
  });

  it('handle data larger than one page or one transaction', async () => {
    const rows = Array.from({ length: 900 }, (_, i) => ({ key: `/many/${i}`, value: `${i} `.repeat(100) }));
    await putMany(client, rows);
    // Two of these values do not fit in one request.
    for (const i of [1, 2, 3]) await client.put(`/many/large${i}`, 'x'.repeat(900_000));
    const before = await readValues();
    const { stdout } = await ctl('export --prefix /many/');
    expect(Object.keys(JSON.parse(stdout).keys)).toHaveLength(903);
    await client.delete('/', { prefix: true });
    await writeFile(path, stdout);
    expect((await ctl(`import ${path} --yes`)).stdout).toMatch(/\nChanged 903 keys in \d+ transactions\.\n$/);
    expect(await readValues()).toEqual(before);
  });

  it('include leases with --leases, and warn without it', async () => {
    const { ID: lease } = await client.leaseGrant(600);
    await client.put('/l/1', 'up', { lease });
    expect((await ctl('export --prefix /l/')).stderr).toContain(
      'exported 1 leased key without leases; imported keys will never',
    );
    const { stdout } = await ctl('export --prefix /l/ --leases');
    const id = lease.toString(16);
    expect(JSON.parse(stdout).keys).toEqual({ '/l/1': { value: 'up', lease: id, ttl: 600 } });
    await client.leaseRevoke(lease);
    await writeFile(path, stdout);
    expect((await ctl(`import ${path} --yes`)).stdout).toContain('\nLeases to grant: 1. Attached keys expire unless');
    expect((await client.get('/l/1'))?.lease).toBe(lease);
    expect((await client.leaseTimeToLive(lease)).grantedTTL).toBe(600);
    await client.leaseRevoke(lease);
  });

  it('reject --prune without a prefix, and a missing file', async () => {
    await writeFile(path, '{"keys":{"/a":"1"}}');
    expect(await ctl(`import ${path} --prune --yes`)).toMatchObject({
      code: 128,
      stderr: expect.stringContaining('--prune requires a "prefix" field in the file\nhint: add "prefix"'),
    });
    expect((await ctl(`import ${dir}/none`)).stderr).toContain(`cannot read ${dir}/none: ENOENT`);
    expect((await ctl('import')).stderr).toContain('import requires exactly one file, or - for standard input');
    expect((await ctl('export /a')).code).toBe(128);
  });
});
