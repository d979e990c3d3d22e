/** Valid records of every kind, and seeded mutations of them. */
import * as fc from 'fast-check';

const TIMESTAMP = '2026-01-02T03:04:05.000Z';
const RELEASE_REPORT = { runs: { '/config/good/': 1 }, refuses: { '/config/good/': { release: 2, why: 'no' } } };

export const RELEASE = {
  message: 'why',
  by: 'ann',
  at: TIMESTAMP,
  on: 1,
  again: 1,
  applied: 'git',
  hashes: { pool: 'ab' },
  canary: '1 of 2',
  ended: 'back',
  values: { pool: '10', 'base64:/w==': { base64: '/w==' } },
};

export const VALID_RECORDS = {
  address: '[fd00::1]:80',
  instance: {
    ip: '127.0.0.1',
    port: 80,
    protocol: 'tcp',
    state: 'up',
    weight: 2,
    tags: ['blue'],
    attrs: { zone: 'a', priority: '1', weight: '2', version: '1' },
    addresses: { lan: '127.0.0.1:80' },
    host: {
      state: 'up',
      checks: [{ id: 'disk', name: 'Disk', status: 'passing', notes: '', output: '', type: 'ttl' }],
    },
  },
  override: { state: 'draining', weight: 5 },
  failure: {
    since: TIMESTAMP,
    address: '127.0.0.1:80',
    agent: 'h',
    host: 'h',
    zone: 'a',
    held: true,
    checks: [{ check: 'tcp 127.0.0.1:80', since: TIMESTAMP, output: 'refused' }],
  },
  reads: { host: 'h', keys: ['/config/good/'] },
  subscriber: { runs: 1, rejection: { release: 2, why: 'too large' }, labels: { zone: 'a' }, process: '1', node: 'h1' },
  renderer: {
    resource: 'web.toml',
    template: 'web.tmpl',
    dest: '/etc/web.conf',
    engine: 'go',
    prefixes: ['/services'],
    reads: ['/services/shop/'],
    state: 'failed',
    revision: 3,
    error: 'check: exit status 1',
    failedAt: TIMESTAMP,
    nextRetry: TIMESTAMP,
    renderedAt: TIMESTAMP,
    writtenAt: TIMESTAMP,
    checkedAt: TIMESTAMP,
    reload: 'true',
    reloadConfirmed: true,
    reloadedAt: TIMESTAMP,
    reloads: 1,
    onDisk: 'differs',
    output: 'new',
    current: 'old',
    ...RELEASE_REPORT,
  },
  configuration: { release: 1, previous: 0, last: 2 },
  canary: { release: 2, labels: {} },
  release: RELEASE,
  applied: { hash: 'ab', written: true },
};

export type RecordKind = keyof typeof VALID_RECORDS;

/** Stored as JSON strings, because some values are too deep or too large for JSON.stringify. */
const HOSTILE_VALUES = [
  null,
  true,
  -1,
  0,
  0.5,
  65_536,
  2 ** 53,
  '',
  ' ',
  '%',
  '!!',
  'not a date',
  '\ud800',
  '\x1b[2J\n',
  '__proto__',
  'fd00::1%eth0',
  '::1]/[',
  ':\t:1',
  '::ffff:1.2.3.4',
  '1.2.3',
  'x'.repeat(70_000),
  [],
  [null],
  [[]],
  {},
  { toString: 1 },
  { base64: '!!' },
  { 'base64:!!': 'x' },
  { constructor: null },
  Array(400).fill('x'.repeat(200)),
]
  .map((value) => JSON.stringify(value))
  .concat('1e999', '{"__proto__":{"a":1}}', `${'['.repeat(20_000)}${']'.repeat(20_000)}`);

const ADDRESSES = [
  '[fd00::1%eth0]:80',
  '[::1]/[]:80',
  '[::ffff:1.2.3.4]:80',
  '[1.2.3.4]:80',
  '1.2.3.4:65536',
  ':80',
  '{',
];

function listPaths(value: unknown): string[][] {
  if (typeof value !== 'object' || value === null) return [[]];
  return [[], ...Object.entries(value).flatMap(([name, child]) => listPaths(child).map((path) => [name, ...path]))];
}

/** Replaces the value at `path` with raw JSON, or removes it if `json` is undefined. */
function replaceAtPath(record: unknown, path: readonly string[], json: string | undefined): string {
  if (path.length === 0) return json ?? '';
  const copy = structuredClone(record);
  const parent = path.slice(0, -1).reduce((node, name) => (node as Record<string, unknown>)[name], copy);
  (parent as Record<string, unknown>)[path.at(-1)!] = json && '<replaced>';
  return JSON.stringify(copy).replace('"<replaced>"', () => json!);
}

/** Yields the records that differ from the valid record in a single field. */
export function* generateSingleMutations(kind: RecordKind): Generator<string> {
  if (kind === 'address') yield* ADDRESSES;
  for (const path of listPaths(VALID_RECORDS[kind])) {
    for (const json of [undefined, ...HOSTILE_VALUES]) yield replaceAtPath(VALID_RECORDS[kind], path, json);
  }
}

/** Generates records with one field replaced, or with the encoding truncated or overwritten by arbitrary bytes. */
export function arbitraryMutation(kind: RecordKind): fc.Arbitrary<Buffer> {
  const record = VALID_RECORDS[kind];
  const text = Buffer.from(typeof record === 'string' ? record : JSON.stringify(record));
  const value = fc.oneof(
    { arbitrary: fc.constantFrom(undefined, ...HOSTILE_VALUES), weight: 5 },
    fc.json({ maxDepth: 2 }),
  );
  const field =
    kind === 'address'
      ? fc.constantFrom(...ADDRESSES)
      : fc.tuple(fc.constantFrom(...listPaths(record)), value).map(([path, json]) => replaceAtPath(record, path, json));
  const bytes = fc
    .tuple(fc.nat(text.length), fc.uint8Array({ maxLength: 3 }), fc.boolean())
    .map(([at, noise, isCut]) =>
      Buffer.concat([text.subarray(0, at), noise, text.subarray(isCut ? text.length : at + 1)]),
    );
  return fc.oneof({ arbitrary: field.map((json) => Buffer.from(json)), weight: 6 }, bytes);
}
