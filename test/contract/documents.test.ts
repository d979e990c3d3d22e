/** A losslessly imported document must mean the same thing to every reader. */
import { execFileSync } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parse as parseProperties, stringify as toProperties } from 'dot-properties';
import * as fc from 'fast-check';
import { stringify as toToml } from 'smol-toml';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse as parseYaml, stringify as toYaml } from 'yaml';
import { connect } from '../../client/index.ts';
import { rosterctl } from '../ctl/run-ctl.ts';
import { type RunningRoster, startRoster } from '../support/roster.ts';
import { byTier, readEnvInteger } from '../support/tier.ts';

const RUN_OPTIONS = { numRuns: readEnvInteger('ROSTER_DOCUMENTS', byTier({ ci: 25, soak: 1_000 })) };
let store: RunningRoster;
let client: ReturnType<typeof connect>;
let directory: string;
let appCount = 0;

beforeAll(async () => {
  store = await startRoster(['--config-strict-labels']);
  client = connect(store.endpoint);
  directory = await mkdtemp(join(tmpdir(), 'roster-documents-'));
});
afterAll(async () => {
  client?.close();
  await store?.stop();
  await rm(directory, { recursive: true });
});

const run = (...args: string[]) => rosterctl(['--endpoints', store.endpoint, ...args]);
async function ctl(...args: string[]) {
  const { code, stdout, stderr } = await run(...args);
  if (code !== 0) throw new Error(stderr);
  return stdout;
}
async function save(name: string, text: string) {
  await writeFile(join(directory, name), text);
  return join(directory, name);
}
const apply = async (app: string, suffix: string, text: string, ...flags: string[]) =>
  ctl('apply', await save(`a.${suffix}`, text), '--lossless', '--prefix', `/config/${app}/`, ...flags);
const request = (path: string) => fetch(`http://${store.endpoint}/config/${path}`);
const get = async (path: string) => (await request(path)).text();

/** Reads the configuration for profile `p` from each reader that returns a tree. */
async function readTrees(app: string, typed = false) {
  const prefixes = [`/config/${app}/`, `/config/${app},p/`];
  const config = await client.config(prefixes, { typed });
  config.close();
  const query = `?resolvePlaceholders=false&typed=${typed}`;
  return [
    config.value,
    JSON.parse(await get(`${app}-p.json${query}`)),
    parseYaml(await get(`${app}-p.yaml${query}`)),
    parseYaml(await ctl('config', 'show', ...prefixes, '-w', 'yaml', ...(typed ? ['--typed'] : []))),
  ];
}

async function readFlat(app: string) {
  return [
    JSON.parse(await get(`${app}/default`)).propertySources[0]?.source ?? {},
    parseProperties(await get(`${app}-default.properties?resolvePlaceholders=false`)),
    parseProperties(await ctl('config', 'show', `/config/${app}/`, '-w', 'properties')),
  ];
}

const collectLeaves = (node: unknown): unknown[] =>
  typeof node === 'object' && node !== null ? Object.values(node).flatMap(collectLeaves) : [node];
const collectStrings = (node: unknown) => collectLeaves(node).filter(Boolean).map(String).sort();

describe('a generated document', () => {
  const trickyString = fc.string({
    unit: fc.constantFrom(...'a01/.[]{}"\'%$#=:\\ \né😀', '[null]', '("', '")'),
    maxLength: 4,
  });
  const text = fc.oneof(trickyString, fc.constantFrom('e2', 'null', 'y', '1.10', '0', '1', 'a', 'a.a', 'a[0]'));
  const documents = (scalar: fc.Arbitrary<unknown>) =>
    fc.letrec((tie) => ({
      node: fc.oneof({ maxDepth: 3 }, text, scalar, fc.array(tie('node'), { maxLength: 3 }), tie('map')),
      map: fc.dictionary(text, tie('node'), { maxKeys: 4, noNullPrototype: true }),
    })).map;
  const typed = fc.oneof(fc.integer(), fc.boolean(), fc.constant(1.5));

  it.each([
    ['json', JSON.stringify, fc.option(typed)],
    ['yaml', (data: unknown) => toYaml(data, { defaultStringType: 'QUOTE_DOUBLE' }), fc.option(typed)],
    ['toml', toToml, typed],
  ])('round-trips through %s', (suffix, write: (data: unknown) => string, scalar) =>
    fc.assert(
      fc.property(documents(scalar), async (data) => {
        const app = `app${appCount++}`;
        await apply(app, suffix, write(data));
        const expected = JSON.parse(
          JSON.stringify(data, (_, value) => (typeof value === 'object' ? value : String(value))),
        );
        for (const tree of await readTrees(app)) expect(tree).toEqual(expected);
        for (const flat of await readFlat(app)) expect(collectStrings(flat)).toEqual(collectStrings(expected));
      }),
      RUN_OPTIONS,
    ),
  );

  it('round-trips through properties or is rejected', () =>
    fc.assert(
      fc.property(
        fc.dictionary(
          text.filter((name) => name !== ''),
          text,
        ),
        async (data) => {
          const app = `app${appCount++}`;
          const outcome = await apply(app, 'properties', toProperties(data, { lineWidth: null })).catch(
            (error: Error) => error,
          );
          if (outcome instanceof Error) {
            expect(outcome.message).toMatch(/a\.properties, line 1: .* conflicts with/);
            return;
          }
          for (const flat of await readFlat(app)) expect(flat).toEqual(data);
          for (const tree of await readTrees(app)) expect(collectStrings(tree)).toEqual(collectStrings(data));
        },
      ),
      RUN_OPTIONS,
    ));

  it('round-trips through .env, including when sourced by a shell', () =>
    fc.assert(
      fc.property(text, text, async (A, B_1) => {
        const app = `app${appCount++}`;
        await apply(app, 'env', `A=${JSON.stringify(A)}\nexport B_1=${JSON.stringify(B_1)}`);
        for (const found of [...(await readTrees(app)), ...(await readFlat(app))]) expect(found).toEqual({ A, B_1 });
        const exported = await ctl('config', 'show', `/config/${app}/`, '-w', 'env');
        expect(execFileSync('sh', ['-c', `${exported}printf %s "$A|$B_1"`]).toString()).toBe(`${A}|${B_1}`);
        expect(await apply(app, 'env', exported)).toContain('Nothing to change.');
      }),
      RUN_OPTIONS,
    ));
});

it('lets empty values and shorter lists override, both in a higher layer and in a later import', async () => {
  const before = 'origins: [a, b]\nbanner: x\nl: [x, y, z]';
  const after = 'origins: []\nbanner:\nl: [x, null]';
  for (const [app, text] of [
    ['over', before],
    ['over,p', after],
    ['again', before],
    ['again', after],
  ])
    await apply(app!, 'yaml', text!);
  for (const app of ['over', 'again']) {
    for (const tree of await readTrees(app)) expect(tree).toEqual({ origins: [], banner: null, l: ['x', null] });
    expect(await get(`${app}-p.properties`)).toBe('banner: \nl[0]: x\nl[1]: \norigins: \n');
  }
});

it('reports list items from other writers as conflicts', async () => {
  for (const index of [0, 1]) await client.put(`/config/adopted/l/${index}`, 'a');
  await apply('adopted', 'yaml', 'l: [a, a]');
  await client.put('/config/adopted/l/2', 'a');
  await expect(apply('adopted', 'yaml', 'l: [a]')).rejects.toThrow('2 conflicts');
  await apply('adopted', 'yaml', 'l: [a]', '--force');
  for (const tree of await readTrees('adopted')) expect(tree).toEqual({ l: ['a'] });
});

it('warns about a hidden .env file and shell-style placeholders', async () => {
  await mkdir(join(directory, 'dir'));
  for (const name of ['.env', 'a.env']) await save(`dir/${name}`, `A=\${B:-x}`);
  const { stderr } = await run('apply', join(directory, 'dir'), '--lossless', '--prefix', '/warned/');
  expect(stderr).toMatch(/\/\.env: skipped.*\n.*a\.env: has shell-style placeholders/);
});

it('lets a later layer override a property or environment variable stored under a different key', async () => {
  await apply('spelled', 'properties', 'log=INFO\nlog.file=base\ndb.host=base');
  await apply('spelled,p', 'properties', 'log.file=prod\nDB_HOST=prod');
  for (const tree of await readTrees('spelled'))
    expect(tree).toEqual({ log: 'INFO', 'log.file': 'prod', db: { host: 'base' }, DB_HOST: 'prod' });
  const exported = await ctl('config', 'show', '/config/spelled/', '/config/spelled,p/', '-w', 'env');
  expect(exported.trim().split('\n').sort()).toEqual(['DB_HOST=prod', 'LOG=INFO', 'LOG_FILE=prod']);
});

it('validates markers and quoted names, and returns schema-typed values on request', async () => {
  const properties = {
    ports: { type: 'array', items: { $ref: '#/$defs/port' }, minItems: 1 },
    'a.io/on': { type: 'boolean' },
    version: { type: ['string', 'null'] },
    big: { type: 'integer' },
    either: { type: ['array', 'object'], additionalProperties: false },
    'all.yaml': { type: 'object', required: ['kind'] },
  };
  const schema = JSON.stringify({ properties, additionalProperties: false, $defs: { port: { type: 'integer' } } });
  expect(await get('typed-p.json?typed')).toContain('typed values require a schema');
  await expect(
    ctl('config', 'schema', '/config/typed/', await save('s.yaml', 'required: [a]\n---\nrequired: [b]')),
  ).rejects.toThrow('line 3');
  await ctl('config', 'schema', '/config/typed/', await save('s.json', `// comment\n${schema}`));
  await apply(
    'typed',
    'yaml',
    'ports: [80, 81]\na.io/on: off\nversion: 1.10\nbig: 12345678901234567890\neither: [x]',
    '-m',
    'first',
  );
  await apply('typed,p', 'yaml', 'ports: [443]', '-m', 'first');
  const expected = { ports: [443], 'a.io/on': false, version: '1.10', big: '12345678901234567890', either: ['x'] };
  for (const tree of await readTrees('typed', true)) expect(tree).toEqual(expected);
  for (const tree of await readTrees('typed')) expect(tree.ports).toEqual(['443']);
  await expect(apply('typed,p', 'yaml', 'ports: []', '-m', 'second')).rejects.toThrow('at least 1 item');
  await expect(client.put('/config/typed/big[null]', '')).rejects.toThrow('an integer');
  await expect(client.put('/config/typed/all.yaml', 'kind: a\n---\nb: 1')).rejects.toThrow('kind');
});

it("supports Spring's lists, labels and placeholders", async () => {
  const keys = {
    'web/v': 'web',
    'web/pages/404': 'a',
    'web/log.h': 'WARN',
    'web/log.h.SQL': 'DEBUG',
    'kafka/v': 'kafka',
    'kafka/pages/500': 'b',
    'kafka/r': `\${v:{"a":1}} \${pages.500}`,
    'eu/web/v': 'eu',
    'us/web/v': 'us',
  };
  for (const [key, value] of Object.entries(keys)) await client.put(`/config/${key}`, value);
  for (const suffix of ['json', 'yaml']) {
    expect(parseYaml(await get(`web,kafka-default.${suffix}`))).toEqual({
      v: 'kafka',
      r: 'kafka b',
      pages: { 404: 'a', 500: 'b' },
      log: { h: 'WARN', 'h.SQL': 'DEBUG' },
    });
  }
  expect(await get('web/default/eu,us/v')).toBe('us');
  expect((await request('web/default/typo')).status).toBe(404);
  expect(await get(`${Array.from({ length: 64 }, (_, i) => `a${i}`).join()}/p`)).toContain('more than 128 prefixes');
});

it('rejects two keys that map to one environment variable, and rejects export formats in other commands', async () => {
  await apply('twice', 'yaml', 'db: {host: a}\ndb-host: b');
  await expect(ctl('config', 'show', '/config/twice/', '-w', 'env')).rejects.toThrow(
    'both map to the environment variable DB_HOST',
  );
  await expect(ctl('put', 'a', 'b', '-w', 'env')).rejects.toThrow('unsupported output format');
  expect(await client.get('a')).toBeUndefined();
});
