import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parseSnapshotEntries } from '../../../../ctl/etcdctl/v2/snapshot-04.ts';
import { type RunningEtcd, startEtcd } from '../../../support/etcd.ts';
import { findPeer } from '../../../support/peers.ts';
import { type RunOptions, rosterctl } from '../../run-ctl.ts';

/** Tests v2 commands that run until interrupted or read files, and their flag parsing. */

const etcd = findPeer('etcd-oldest');

describe.skipIf(etcd === undefined)('v2 commands on etcd --enable-v2', () => {
  let store: RunningEtcd;
  const ctl = (line: string | string[], options: RunOptions = {}) =>
    rosterctl(typeof line === 'string' ? line.split(' ') : line, {
      ...options,
      env: { ETCDCTL_ENDPOINTS: `http://${store.endpoint}`, ...options.env },
    });
  beforeAll(async () => {
    store = await startEtcd(etcd, ['--enable-v2']);
  });
  afterAll(() => store?.stop());
  const runForModifiedIndex = async (line: string) =>
    Number(/Modified-Index: (\d+)/.exec((await ctl(line)).stdout)![1]);
  const interruptWhen = (isDone: (text: string) => boolean) => {
    const interrupt = new AbortController();
    return {
      signal: AbortSignal.any([interrupt.signal, AbortSignal.timeout(20_000)]),
      onStdout: (text: string) => {
        if (isDone(text)) interrupt.abort();
      },
    };
  };

  it('are selected by --api, by the environment or by command name', async () => {
    expect((await ctl('set /g/a 1')).stdout).toBe('1\n');
    expect((await ctl('--api 2 get /g/a')).stdout).toBe('1\n');
    expect((await ctl('get --api=2 /g/a')).stdout).toBe('1\n');
    expect((await ctl('get /g/a', { env: { ETCDCTL_API: '2' } })).stdout).toBe('1\n');
    expect((await ctl('--api 3 get /g/a', { env: { ETCDCTL_API: '2' } })).stdout).toBe('');
    expect((await ctl('put /g/v3 1', { env: { ETCDCTL_API: '2' } })).stdout).toBe('OK\n');
    expect((await ctl('cluster-h')).stdout).toContain('cluster is healthy');
  });

  it('watch one change or all changes after a given index', async () => {
    const index = await runForModifiedIndex('-o extended set /w/a 1');
    await ctl('set /w/a 2');
    await ctl('mkdir /w/dir');
    await ctl('rm /w/a');
    const env = { ETCDCTL_API: '2' };
    expect((await ctl(`watch /w/a --after-index ${index - 1}`, { env })).stdout).toBe('1\n');
    const all = await ctl(`watch /w -r -f --after-index ${index}`, {
      env,
      ...interruptWhen((text) => text.includes('delete')),
    });
    expect(all.stdout).toBe('[set] /w/a\n2\n[delete] /w/a\nPrevNode.Value: 2\n');
    expect(all.code).toBe(0);
  });

  it('run a command for each change', async () => {
    const index = await runForModifiedIndex('-o extended set /x/a one');
    await ctl('set /x/b two');
    const script = 'echo $ETCD_WATCH_ACTION $ETCD_WATCH_KEY $ETCD_WATCH_VALUE $((ETCD_WATCH_MODIFIED_INDEX))';
    const line = ['exec-watch', '/x', '-r', '--after-index', String(index - 1), '--', 'sh', '-c', script];
    const outcome = await ctl(
      line,
      interruptWhen((text) => text.includes('two')),
    );
    expect(outcome.stdout).toBe(`set /x/a one ${index}\nset /x/b two ${index + 1}\n`);
    expect((await ctl('exec-watch /x')).stderr).toBe('Error:  key and command to exec required\n');
  });

  it('suggest the next index to watch when the requested index is outdated', async () => {
    const writes = Array.from({ length: 1_010 }, (_, i) => i);
    while (writes.length > 0) {
      const batch = writes.splice(0, 50);
      await Promise.all(batch.map((i) => fetch(`http://${store.endpoint}/v2/keys/many?value=${i}`, { method: 'PUT' })));
    }
    const outcome = await ctl('watch /many --after-index 1', { env: { ETCDCTL_API: '2' } });
    expect(outcome.code).toBe(4);
    expect(outcome.stderr).toMatch(
      /^Error: {2}401: The event in requested index is outdated and cleared.*\nhint: .* --after-index \d+\n$/,
    );
  });

  it('print requests as cURL commands with --debug', async () => {
    const { stderr } = await ctl('--debug set /curl 1 --ttl 100');
    expect(stderr).toContain(`cURL Command: curl -X GET http://${store.endpoint}/v2/members`);
    expect(stderr).toContain(`cURL Command: curl -X PUT http://${store.endpoint}/v2/keys/curl -d "value=1&ttl=100"`);
    expect((await ctl('--debug --no-sync set /curl 1')).stderr).not.toContain('v2/members');
    expect((await ctl('-o yaml ls')).stderr).toContain('unsupported output format "yaml"');
    expect((await ctl('--timeout 5 ls')).stderr).toContain('invalid duration "5"');
    expect((await ctl('set /a 1 --ttl x')).code).toBe(1);
  });

  it('fail over to the next endpoint when one is unreachable', async () => {
    const list = `127.0.0.1:1,${store.endpoint}`;
    expect((await ctl(`--endpoints ${list} set /next 1`)).stdout).toBe('1\n');
    expect((await ctl(`-C ${list} ls /next`)).stdout).toBe('/next\n');
    expect((await ctl('ls /next', { env: { ETCDCTL_ENDPOINTS: '', ETCDCTL_PEERS: list } })).stdout).toBe('/next\n');
  });

  it('import an etcd 0.4 snapshot', async () => {
    const dir = await mkdtemp(join(tmpdir(), 'rosterctl-'));
    try {
      const file = join(dir, 'snap.json');
      await writeFile(file, JSON.stringify(snapshotTree));
      const { stdout, code } = await ctl(`import --snap ${file} -c 3 --hidden /_etcd`);
      expect({ code, stdout }).toEqual({
        code: 0,
        stdout: `starting to import snapshot ${file} with 3 clients\nfinished importing 4 keys\n`,
      });
      expect((await ctl('ls / -r --sort')).stdout).toContain('/old/a\n/old/leased\n/old/sub\n/old/sub/b\n');
      expect((await ctl('--api 2 -o extended get /old/leased')).stdout).toMatch(/TTL: (?:300|29\d)\n/);
      expect((await ctl('ls /_etcd')).stdout).toBe('/_etcd/config\n');
      await writeFile(file, 'nonsense');
      expect((await ctl(`import --snap ${file}`)).stderr).toContain('is not an etcd 0.4 snapshot');
      expect((await ctl(`import --snap ${dir}/none`)).stderr).toBe(`cannot read snapshot file ${dir}/none\n`);
      expect((await ctl(`import --snap ${file} -c 101`)).code).toBe(1);
    } finally {
      await rm(dir, { recursive: true });
    }
  });

  it('report an unreachable member in cluster-health', async () => {
    const standalone = await startEtcd(etcd, ['--enable-v2']);
    try {
      const env = { ETCDCTL_ENDPOINTS: `http://${standalone.endpoint}` };
      await rosterctl('member add gone http://127.0.0.1:1'.split(' '), { env: { ...env, ETCDCTL_API: '2' } });
      const health = await rosterctl(['cluster-health'], { env });
      expect(health.code).toBe(5);
      expect(health.stdout).toMatch(/^member [0-9a-f]+ is unreachable: no available published client urls$/m);
      expect(health.stdout).toMatch(/^cluster is (?:degraded|unavailable)$/m);
    } finally {
      await standalone.stop();
    }
  });
});

describe('a server without the v2 API', () => {
  it('causes an error that suggests --enable-v2', async () => {
    const server = createServer((_request, response) => response.writeHead(404).end('404 page not found'));
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    try {
      const { code, stderr } = await rosterctl(['--endpoints', url, '--no-sync', 'ls']);
      expect({ code, stderr }).toEqual({
        code: 4,
        stderr:
          'Error:  the response is not JSON (HTTP 404)\nhint: check that the server has the v2 API enabled (etcd: --enable-v2)\n',
      });
    } finally {
      server.close();
    }
  });
});

it('rosterctl does not retry a write on another endpoint if the first may have applied it', async () => {
  const requests: string[] = [];
  const listen = async (respond: (response: ServerResponse) => void) => {
    const server = createServer((request, response) => {
      requests.push(`${request.method} ${request.url}`);
      respond(response);
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    return { server, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
  };
  const first = await listen((response) => response.destroy());
  const second = await listen((response) => response.end('{"action":"create","node":{"key":"/q/1","value":"x"}}'));
  try {
    const run = (line: string) =>
      rosterctl(`--no-sync --endpoints ${first.url},${second.url} ${line}`.split(' '), { env: { ETCDCTL_API: '2' } });
    const write = await run('mk --in-order /q x');
    expect({ code: write.code, stderr: write.stderr }).toEqual({
      code: 2,
      stderr: expect.stringMatching(
        /^Error: {2}no response received: .*\nhint: the change may still have been applied/,
      ),
    });
    expect(requests).toEqual(['POST /v2/keys/q']);
    expect((await run('get /q/1')).stdout).toBe('x\n');
    expect(requests).toHaveLength(3);
  } finally {
    first.server.close();
    second.server.close();
  }
});

const NO_EXPIRY = '0001-01-01T00:00:00Z';
const fileNode = (path: string, value: string, expires = NO_EXPIRY) => ({
  Path: path,
  Value: value,
  ExpireTime: expires,
  Children: null,
});
const directoryNode = (path: string, ...children: { Path: string }[]) => ({
  Path: path,
  ExpireTime: NO_EXPIRY,
  Children: Object.fromEntries(children.map((child) => [child.Path.split('/').at(-1)!, child])),
});
const snapshotTree = {
  Root: directoryNode(
    '/',
    directoryNode(
      '/old',
      fileNode('/old/a', '1'),
      fileNode('/old/gone', 'x', '2013-01-01T00:00:00Z'),
      fileNode('/old/leased', 'y', new Date(Date.now() + 250_000).toISOString()),
      directoryNode('/old/sub', fileNode('/old/sub/b', '2')),
      directoryNode('/old/empty'),
    ),
    directoryNode('/_etcd', fileNode('/_etcd/config', 'c')),
  ),
};

describe('etcd 0.4 snapshots', () => {
  it('are parsed from both snapshot files and bare JSON trees', () => {
    const inner = JSON.stringify(snapshotTree);
    const parseKeys = (text: string) => parseSnapshotEntries(text, [], Date.now())?.map(({ key }) => key);
    expect(parseKeys(inner)).toEqual(['/old/a', '/old/leased', '/old/sub/b']);
    const file = `0000abcd\n${JSON.stringify({ lastIndex: 7, state: Buffer.from(inner).toString('base64') })}`;
    expect(parseKeys(file)).toEqual(parseKeys(inner));
    for (const text of ['', '{}', '{"state":"e30="}', '{"Root":{"Value":"x"}}', '{"state":[1,2]}'])
      expect(parseKeys(text)).toBeUndefined();
  });
});
