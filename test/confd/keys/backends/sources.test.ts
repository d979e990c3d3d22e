import { execFileSync } from 'node:child_process';
import { mkdir, mkdtemp, rename, rm, symlink, utimes, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Redis } from 'ioredis';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { parseRedisNode } from '../../../../confd/cli/open-backends.ts';
import { KEYS_MAX, KeyValueCollector, VALUE_BYTES_MAX } from '../../../../confd/keys/backends/backend.ts';
import { variableNameToKey } from '../../../../confd/keys/backends/environment.ts';
import { FILE_BYTES_MAX, FILES_MAX, FilesBackend } from '../../../../confd/keys/backends/files.ts';
import { BackendKeySource } from '../../../../confd/keys/backends/listed-keys.ts';
import { RedisBackend } from '../../../../confd/keys/backends/redis.ts';
import { SETTLE_MS, waitUntilSettled } from '../../../../lib/files/settled.ts';
import { DEPTH_MAX } from '../../../../lib/formats/depth.ts';
import { parseValues } from '../../../../lib/formats/value-file.ts';
import { silentLogger } from '../../../../lib/log/log.ts';
import { flattenTree } from '../../../../model/config/tree.ts';
import { WAIT_TIMEOUT_MS } from '../../../support/timeouts.ts';

const parseToKeys = (text: string | Buffer, name = 'values.yaml') =>
  Object.fromEntries(flattenTree(parseValues(name, typeof text === 'string' ? Buffer.from(text) : text)));

describe('a values file', () => {
  it('yields the same keys and values as confd for YAML', () => {
    const text = `key: foobar
database: {host: 127.0.0.1, port: "3306", replicas: 3, ratio: 1.50, debug: yes, empty: , none: {}}
upstream:
  - 10.0.1.10:8080
  - name: b
    at: 12:30
since: 2020-01-02
mode: 0644
id: 12345678901234567890
big: 1e21
bytes: !!binary /w==
a/b/: joined
7: number
on: {<<: {x: merged}, y: 1}
`;
    const { '/bytes': bytes, ...strings } = parseToKeys(text);
    expect(Buffer.from(bytes as Uint8Array)).toEqual(Buffer.of(0xff));
    expect(strings).toEqual({
      '/key': 'foobar',
      '/database/host': '127.0.0.1',
      '/database/port': '3306',
      '/database/replicas': '3',
      '/database/ratio': '1.5',
      '/database/debug': 'true',
      '/upstream/0': '10.0.1.10:8080',
      '/upstream/1/name': 'b',
      '/upstream/1/at': '12:30',
      '/since': '2020-01-02',
      '/mode': '420',
      '/id': '12345678901234567890',
      '/big': '1000000000000000000000',
      '/a/b': 'joined',
      '/7': 'number',
      '/on/x': 'merged',
      '/on/y': '1',
    });
  });

  it('can be JSON or TOML', () => {
    const json = '{"a": {"b": [1, 2.50, true, null, "x"]}, "id": 12345678901234567890, "a/c": "\\u00e9"}';
    expect(parseToKeys(json, 'v.json')).toEqual({
      '/a/b/0': '1',
      '/a/b/1': '2.5',
      '/a/b/2': 'true',
      '/a/b/4': 'x',
      '/id': '12345678901234567890',
      '/a/c': 'é',
    });
    const toml = 'id = 9007199254740993\nday = 2020-01-02\n[a]\nb = ["x", 1.5]\n';
    expect(parseToKeys(toml, 'v.toml')).toEqual({
      '/id': '9007199254740993',
      '/day': '2020-01-02',
      '/a/b/0': 'x',
      '/a/b/1': '1.5',
    });
  });

  it('can be empty, or use a byte order mark, CRLF line endings or UTF-16', () => {
    const text = 'a: é\r\nb: |\r\n  one\r\n  two\r\n';
    const expected = { '/a': 'é', '/b': 'one\ntwo\n' };
    expect(parseToKeys(`\ufeff${text}`)).toEqual(expected);
    expect(parseToKeys(Buffer.from(`\ufeff${text}`, 'utf16le'))).toEqual(expected);
    expect(parseToKeys('')).toEqual({});
    expect(parseToKeys('# nothing yet\n')).toEqual({});
  });

  it.each([
    ['v.yaml', 'a: [1', 'v.yaml: '],
    ['v.json', '{"a": }', 'v.json: '],
    ['v.toml', 'a = ', 'v.toml: '],
    ['v.yaml', '- a\n- b\n', 'v.yaml: expected key-value pairs at the top level'],
    ['v.yaml', Buffer.from('a: caf\xe9\n', 'latin1'), 'v.yaml: line 1 is not valid UTF-8'],
    ['v.yaml', Buffer.from('a: "#caf\xe9"\n', 'latin1'), 'v.yaml: line 1 is not valid UTF-8'],
    ['v.json', `${'{"a":'.repeat(DEPTH_MAX + 1)}1${'}'.repeat(DEPTH_MAX + 1)}`, 'levels of nested maps'],
  ])('%s containing %j is rejected', (name, text, message) => {
    expect(() => parseToKeys(text, name)).toThrow(message);
  });
});

describe('the file backend', () => {
  let directory: string;
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-values-'));
  });
  afterEach(() => rm(directory, { recursive: true, force: true }));
  const read = async (paths: string[], filter = '*') => {
    const { pairs } = await new FilesBackend({ paths, filter }, silentLogger).read();
    return Object.fromEntries(pairs);
  };

  it('reads paths in order, recurses into directories, and lets the last value win', async () => {
    await mkdir(join(directory, 'sub'));
    await writeFile(join(directory, 'b.yaml'), 'x: b\ny: b\n');
    await writeFile(join(directory, 'a.json'), '{"x": "a"}');
    await writeFile(join(directory, 'sub/c.toml'), 'z = "c"');
    for (const name of ['.b.yaml.swp', 'b.yaml~']) await writeFile(join(directory, name), 'x: [');
    await writeFile(join(directory, 'sub/last.yaml'), 'y: last\n');
    expect(await read([directory])).toEqual({ '/x': 'b', '/y': 'last', '/z': 'c' });
    expect(await read([directory, join(directory, 'a.json')], '*.yaml')).toEqual({ '/x': 'a', '/y': 'last' });
  });

  it('rejects missing files, oversized files and too many files', async () => {
    const large = join(directory, 'large.yaml');
    await writeFile(large, 'a'.repeat(FILE_BYTES_MAX + 1));
    await expect(read([large])).rejects.toThrow(
      `${large} is too large: ${FILE_BYTES_MAX + 1} bytes (the limit is ${FILE_BYTES_MAX})`,
    );
    await expect(read([join(directory, 'none.yaml')])).rejects.toThrow(`cannot read ${directory}/none.yaml: ENOENT`);
    const many = join(directory, 'many');
    await mkdir(many);
    for (let i = 0; i <= FILES_MAX; i++) await writeFile(join(many, `${i}.yaml`), '');
    await expect(read([many])).rejects.toThrow(`more than ${FILES_MAX} files`);
    const list = new KeyValueCollector('x');
    for (let i = 0; i < KEYS_MAX; i++) list.set(`/${i}`, '');
    expect(() => list.set('/more', '')).toThrow(`x: too many keys; the limit is ${KEYS_MAX}`);
    expect(() => new KeyValueCollector('x').set('/a', new Uint8Array(VALUE_BYTES_MAX + 1))).toThrow(
      'exceeds the limit of 256 MiB',
    );
  });

  it('watches a mounted ConfigMap and keeps the last valid values if a file becomes invalid', async () => {
    const put = async (version: string, text: string) => {
      await mkdir(join(directory, version));
      await writeFile(join(directory, version, 'values.yaml'), text);
      await symlink(version, join(directory, '..next'));
      await rename(join(directory, '..next'), join(directory, '..data'));
    };
    await put('..1', 'a: one\n');
    await symlink('..data/values.yaml', join(directory, 'values.yaml'));
    for (const path of [`${directory}/`, `./${relative(process.cwd(), join(directory, 'values.yaml'))}`]) {
      const errors: object[] = [];
      const log = { ...silentLogger, warn: (fields: object) => void errors.push(fields) };
      const source = new BackendKeySource(new FilesBackend({ paths: [path], filter: '*' }, log), log, { watch: true });
      const readContent = () =>
        Object.fromEntries([...source.tree.keysUnder('')].map((key) => [key, source.tree.node(key)?.value]));
      source.setScopes(['']);
      const round = path.endsWith('/') ? 'folder' : 'file';
      const pollOptions = { timeout: WAIT_TIMEOUT_MS };
      await expect.poll(readContent, pollOptions).toHaveProperty('/a');
      await put(`..2${round}`, `a: two ${round}\n`);
      await expect.poll(readContent, pollOptions).toEqual({ '/a': `two ${round}` });
      await put(`..3${round}`, 'a: [\n');
      await expect.poll(() => errors.length, pollOptions).toBeGreaterThan(0);
      expect(readContent()).toEqual({ '/a': `two ${round}` });
      await put(`..4${round}`, 'b: three\n');
      await expect.poll(readContent, pollOptions).toEqual({ '/b': 'three' });
      await put(`..5${round}`, 'a: one\n');
      await source.close();
    }
  });
});

describe('a file that is being written', () => {
  let directory: string;
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-settled-'));
  });
  afterEach(() => rm(directory, { recursive: true, force: true }));

  it('keeps its last values while it is empty', async () => {
    const path = join(directory, 'values.yaml');
    const backend = new FilesBackend({ paths: [path], filter: '*' }, silentLogger);
    const read = async () => Object.fromEntries((await backend.read()).pairs);
    await writeFile(path, '');
    expect(await read()).toEqual({});
    await writeFile(path, 'a: 1\n');
    expect(await read()).toEqual({ '/a': '1' });
    await writeFile(path, '');
    await expect(read()).rejects.toThrow(`${path}: the file is now empty; if this is intentional, add a blank line`);
    await writeFile(path, '\n');
    expect(await read()).toEqual({});
  });

  it('is read once it has stopped changing', async () => {
    const path = join(directory, 'values.yaml');
    await writeFile(path, 'a: 1\n');
    // The file was written in the current millisecond, whose fraction `Date.now()` omits.
    const writtenMs = Date.now();
    await utimes(path, new Date(), (writtenMs + 0.5) / 1000);
    const clock = vi.spyOn(Date, 'now').mockReturnValueOnce(writtenMs);
    await waitUntilSettled(path).finally(() => clock.mockRestore());
    expect(Date.now() - writtenMs).toBeGreaterThanOrEqual(SETTLE_MS);
    // A file server's clock may be ahead of ours.
    await utimes(path, new Date(), new Date(Date.now() + 3_600_000));
    expect((await waitUntilSettled(path)).size).toBe(5);
    await expect(waitUntilSettled(join(directory, 'none'))).rejects.toThrow('ENOENT');
  });
});

describe('the environment backend', () => {
  it('names keys like confd, and maps a double underscore to an underscore', () => {
    expect(['KEY', 'DATABASE_HOST', 'Max__Conns_A'].map(variableNameToKey)).toEqual([
      '/key',
      '/database/host',
      '/max_conns/a',
    ]);
  });

  it('preserves the raw bytes of an environment variable', () => {
    const module = fileURLToPath(new URL('../../../../dist/confd/keys/backends/environment.js', import.meta.url));
    const script = `import(${JSON.stringify(module)}).then(async ({ EnvironmentBackend }) => {
      const { pairs } = await new EnvironmentBackend(process.env).read();
      console.log(Buffer.from(pairs.get('/a/b')).toString('hex'));
    })`;
    const command = `A_B=$(printf 'x\\377') exec "$0" -e "$1"`;
    expect(execFileSync('/bin/sh', ['-c', command, process.execPath, script], { encoding: 'utf8' })).toBe('78ff\n');
  });
});

describe('a Redis address', () => {
  it.each([
    ['r', { host: 'r', port: 6379, db: 0 }],
    ['r:1/2', { host: 'r', port: 1, db: 2, label: 'r:1/2' }],
    ['[::1]:7', { host: '::1', port: 7, db: 0 }],
    ['/run/redis.sock', { path: '/run/redis.sock' }],
    ['/run/redis.sock/3', { path: '/run/redis.sock', db: 3 }],
    ['redis://u:p%40@r:1/2', { username: 'u', password: 'p@', label: 'r:1/2' }],
    ['rediss://r', { host: 'r', tls: {} }],
  ])('is parsed: %s', (node, expected) => {
    expect(parseRedisNode(node, {})).toMatchObject(expected);
  });

  it('is rejected if it is invalid', () => {
    expect(() => parseRedisNode('r:1/x', {})).toThrow('--node: r:1/x is not a valid Redis address');
  });
});

it('the Redis backend abandons an unresponsive server when the read is aborted', async () => {
  const sockets = new Set<Socket>();
  const server = createServer((socket) => void sockets.add(socket));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const label = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const connect = (node: object) =>
    new Redis({ ...node, lazyConnect: true, enableReadyCheck: false, retryStrategy: () => null });
  const nodes = [parseRedisNode(label, {}), parseRedisNode(label, {})];
  const backend = new RedisBackend({ nodes, separator: '/', connect }, silentLogger);
  const stop = new AbortController();
  try {
    const reading = backend.read(['/a'], stop.signal);
    const rejection = expect(reading).rejects.toThrow('cannot reach any Redis server');
    await expect.poll(() => sockets.size).toBe(1);
    stop.abort();
    await rejection;
    expect(sockets.size).toBe(1);
  } finally {
    await backend.close();
    for (const socket of sockets) socket.destroy();
    server.close();
  }
});
