/** Table-driven tests of how every reader must interpret stored configuration keys. */
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse as parseYaml } from 'yaml';
import { z } from 'zod';
import { connect } from '../../client/index.ts';
import { rosterctl } from '../ctl/run-ctl.ts';
import { TestProcess } from '../e2e/discovery/harness.ts';
import { type EmbeddedStore, startEmbedded } from '../support/embedded.ts';
import { rosterMain } from '../support/roster.ts';

type Keys = Readonly<Record<string, string>>;

interface Case {
  readonly title: string;
  /** The keys of the lower layer. */
  readonly sharedKeys?: Keys;
  readonly ownKeys: Keys;
  /** The keys that remain after the merge. Default: `own`. */
  readonly effectiveKeys?: Keys;
  /** The expected result of both `client.config` with `schema` and `/config/APP-PROFILE.json`. */
  readonly document: object;
  /** The store validates the keys against the same schema. */
  readonly schema: z.ZodType;
  /** The expected `client.config` error, if it rejects keys that the store accepts individually. */
  readonly error?: string;
  /** The expected JSON over HTTP, where it differs by design: it has no schema and splits names at dots. */
  readonly json?: object;
  /**
   * The expected Spring output, where its rules differ: a list replaces another list entirely, and a value never
   * shadows a directory.
   */
  readonly spring?: { readonly yaml: object; readonly properties: Keys };
}

const text = z.string();
const list = z.array(text);

const CASES: readonly Case[] = [
  {
    title: 'the later layer wins',
    sharedKeys: { 'db/host': 'a', 'db/port': '1' },
    ownKeys: { 'db/host': 'b' },
    effectiveKeys: { 'db/host': 'b', 'db/port': '1' },
    document: { db: { host: 'b', port: '1' } },
    schema: z.object({ db: z.object({ host: text, port: text }) }),
  },
  {
    title: 'a list',
    ownKeys: { 'hosts/0': 'a', 'hosts/1': 'b' },
    document: { hosts: ['a', 'b'] },
    schema: z.object({ hosts: list }),
  },
  {
    title: 'a list of more than ten items',
    ownKeys: Object.fromEntries([...'abcdefghijkl'].map((item, i) => [`hosts/${i}`, item])),
    document: { hosts: [...'abcdefghijkl'] },
    schema: z.object({ hosts: list.optional() }),
  },
  {
    title: 'nested lists',
    ownKeys: { 'pools/0/hosts/0': 'a', 'pools/1/hosts/0': 'b', 'grid/0/0': 'c' },
    document: { pools: [{ hosts: ['a'] }, { hosts: ['b'] }], grid: [['c']] },
    schema: z.object({ pools: z.array(z.object({ hosts: list })), grid: z.array(list) }),
  },
  {
    title: 'a list in a union',
    ownKeys: { 'cache/hosts/0': 'a' },
    document: { cache: { hosts: ['a'] } },
    schema: z.object({ cache: z.union([z.literal('off'), z.object({ hosts: list })]) }),
  },
  {
    title: 'a record with numeric names',
    ownKeys: { 'shards/0': 'a', 'shards/1': 'b', 'hosts/0': 'c' },
    document: { shards: { 0: 'a', 1: 'b' }, hosts: ['c'] },
    schema: z.object({ shards: z.record(text, text), hosts: list }),
    json: { shards: ['a', 'b'], hosts: ['c'] },
  },
  {
    title: 'a gap in a list',
    ownKeys: { 'hosts/0': 'a', 'hosts/2': 'c' },
    document: { hosts: { 0: 'a', 2: 'c' } },
    schema: z.object({ hosts: list }),
    error: 'with no gaps',
  },
  {
    title: 'lists in two layers',
    sharedKeys: { 'hosts/0': 'a', 'hosts/1': 'b' },
    ownKeys: { 'hosts/0': 'c' },
    effectiveKeys: { 'hosts/0': 'c', 'hosts/1': 'b' },
    document: { hosts: ['c', 'b'] },
    schema: z.object({ hosts: list }),
    spring: { yaml: { hosts: ['c'] }, properties: { 'hosts/0': 'c' } },
  },
  {
    title: 'a value over a directory',
    sharedKeys: { 'db/host': 'a' },
    ownKeys: { db: 'off' },
    document: { db: 'off' },
    schema: z.object({ db: text }),
    spring: { yaml: { db: { host: 'a' } }, properties: { db: 'off', 'db/host': 'a' } },
  },
  {
    title: 'a directory over a value',
    sharedKeys: { db: 'off' },
    ownKeys: { 'db/host': 'a' },
    document: { db: { host: 'a' } },
    schema: z.object({ db: z.object({ host: text }) }),
    spring: { yaml: { db: { host: 'a' } }, properties: { db: 'off', 'db/host': 'a' } },
  },
  {
    title: 'a value and a directory in one layer',
    ownKeys: { db: 'off', 'db/host': 'a' },
    effectiveKeys: { 'db/host': 'a' },
    document: { db: { host: 'a' } },
    schema: z.object({ db: z.union([text, z.object({ host: text })]) }),
    spring: { yaml: { db: { host: 'a' } }, properties: { db: 'off', 'db/host': 'a' } },
  },
  {
    title: 'a field that the schema does not name',
    ownKeys: { port: '80', 'extra/name': 'x' },
    document: { port: '80', extra: { name: 'x' } },
    schema: z.looseObject({ port: text }),
  },
  {
    title: 'a dot in a name',
    ownKeys: { 'db.host': 'a' },
    document: { 'db.host': 'a' },
    schema: z.object({ 'db.host': text }),
    json: { db: { host: 'a' } },
  },
];

/** Keys that both the store's validation and `client.config` must reject under the same schema. */
const INVALID_CASES: readonly (readonly [title: string, schema: z.ZodType, key: string, value: string])[] = [
  ['a name in a list', z.object({ hosts: list }), 'hosts/first', 'a'],
  ['an index with a leading zero', z.object({ hosts: list }), 'hosts/00', 'a'],
  ['an invalid list item', z.object({ hosts: z.array(z.ipv4()) }), 'hosts/0', 'db.example.com'],
  ['a directory in place of a value', z.object({ db: text }), 'db/host', 'a'],
  ['an unknown field', z.strictObject({ port: text.optional() }), 'prot', '80'],
];

let store: EmbeddedStore;
let client: ReturnType<typeof connect>;
let directory: string;

const ctl = (...args: string[]) => rosterctl(['--endpoints', store.endpoint, ...args]);
const get = async (path: string) => (await fetch(`http://${store.endpoint}/config/${path}`)).text();
const setSchema = (prefix: string, schema: z.ZodType) =>
  client.put(`/_roster/schemas/${prefix}`, JSON.stringify(z.toJSONSchema(schema)));

async function readConfig(prefixes: string[], schema?: z.ZodType): Promise<unknown> {
  const config = await client.config(prefixes, schema === undefined ? {} : { schema });
  config.close();
  return config.value;
}

function withoutLists(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, withoutLists(inner)]));
}

const toSpringNames = (keys: Keys): Keys =>
  Object.fromEntries(
    Object.entries(keys).map(([key, value]) => [key.replace(/\/(\d+)/g, '[$1]').replaceAll('/', '.'), value]),
  );

const parseLines = (lines: string): Keys =>
  Object.fromEntries([...lines.matchAll(/^(.+): (.*)$/gm)].map(([, name, value]) => [name, value]));

beforeAll(async () => {
  store = await startEmbedded();
  client = connect(store.endpoint);
  directory = await mkdtemp(join(tmpdir(), 'roster-contract-'));
  for (const name of ['conf.d', 'templates']) await mkdir(join(directory, name));
  const levels = ['/*', '/*/*', '/*/*/*', '/*/*/*/*'];
  const template = levels.map((level) => `{{range gets "${level}"}}{{slice .Key 1}}: {{.Value}}\n{{end}}`);
  await writeFile(join(directory, 'templates/keys'), template.join(''));
  for (const [i, { sharedKeys = {}, ownKeys, schema }] of CASES.entries()) {
    await setSchema(`/config/app${i},prod/`, schema);
    for (const [key, value] of Object.entries(sharedKeys)) await client.put(`/config/app${i}/${key}`, value);
    for (const [key, value] of Object.entries(ownKeys)) await client.put(`/config/app${i},prod/${key}`, value);
    const resource = `src = "keys"\ndest = "${directory}/app${i}.out"\nprefix = "/config/app${i},prod"\nkeys = ["/"]`;
    await writeFile(join(directory, `conf.d/app${i}.toml`), `[template]\n${resource}\n`);
  }
  const args = [rosterMain, 'confd', '--onetime', '--confdir', directory, '--endpoints', store.endpoint];
  const renderer = new TestProcess(process.execPath, args);
  expect(await renderer.exited, renderer.stderr).toBe(0);
});
afterAll(async () => {
  client?.close();
  await store?.stop();
  await rm(directory, { recursive: true, force: true });
});

describe.for(CASES.map((row, i) => [row.title, row, `app${i}`] as const))('%s', ([, row, app]) => {
  const { sharedKeys, ownKeys, effectiveKeys = ownKeys, document, schema, error, json = document, spring } = row;
  const prefixes = [`/config/${app}/`, `/config/${app},prod/`];

  it('client.config without a schema returns lists as objects', async () => {
    expect(await readConfig(prefixes)).toEqual(withoutLists(document));
  });

  it('client.config with a schema returns the document or the expected error', async () => {
    if (error === undefined) expect(await readConfig(prefixes, schema)).toEqual(document);
    else await expect(readConfig(prefixes, schema)).rejects.toThrow(error);
  });

  it('rosterctl config show prints the effective keys', async () => {
    expect(JSON.parse((await ctl('config', 'show', ...prefixes, '-w', 'json')).stdout)).toEqual(effectiveKeys);
  });

  it('the HTTP API returns the merged JSON', async () => {
    expect(JSON.parse(await get(`${app}-prod.json`))).toEqual(json);
  });

  it("the Spring formats follow Spring's merge rules", async () => {
    expect(parseYaml(await get(`${app}-prod.yaml`))).toEqual(spring?.yaml ?? json);
    expect(parseLines(await get(`${app}-prod.properties`))).toEqual(toSpringNames(spring?.properties ?? effectiveKeys));
    // Spring's client merges the property sources itself.
    const { propertySources } = JSON.parse(await get(`${app}/prod`)) as { propertySources: { source: Keys }[] };
    expect(propertySources.map(({ source }) => source)).toEqual([ownKeys, sharedKeys ?? []].flat().map(toSpringNames));
  });

  it('apply --flatten converts the document back into keys', async () => {
    const file = join(directory, `${app}.json`);
    await writeFile(file, JSON.stringify(document));
    expect(await ctl('apply', file, '--flatten', '--prefix', `/copy/${app}/`)).toMatchObject({ code: 0 });
    const entries = await client.list(`/copy/${app}/`).toArray();
    const keys = entries.map(({ key, value }) => [key.slice(`/copy/${app}/`.length), value]);
    expect(Object.fromEntries(keys)).toEqual(effectiveKeys);
  });

  it('a template sees the keys of one layer, unmerged', async () => {
    expect(parseLines(await readFile(join(directory, `${app}.out`), 'utf8'))).toEqual(ownKeys);
  });
});

it.for(INVALID_CASES)('the store, rosterctl and client.config reject %s', async ([title, schema, key, value]) => {
  const prefix = `/invalid/${title.replaceAll(' ', '-')}/`;
  await client.put(prefix + key, value);
  await setSchema(prefix, schema);
  await expect(client.put(prefix + key, value)).rejects.toThrow(`(schema of ${prefix})`);
  expect((await ctl('config', 'publish', prefix, `${key}=${value}.`, '-m', 'why')).stderr).toContain('does not match');
  await expect(readConfig([prefix], schema)).rejects.toThrow('invalid configuration');
});
