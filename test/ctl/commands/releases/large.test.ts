/** Tests releases with more changes than --max-txn-ops against Roster and etcd. */
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { ClientStore } from '../../../../client/kv/model-store.ts';
import { formatSubscriberKey } from '../../../../model/releases/report.ts';
import { rosterctl } from '../../run-ctl.ts';
import { type Store, tieredStores } from '../../stores.ts';
import { createTempDirFactory, writeFiles } from '../../temp-dirs.ts';

const PREFIX = '/config/web/';
const buildSettings = (value: string, length = 1_000) => Array.from({ length }, (_, i) => `k${i}=${value}`);

describe.each(tieredStores)('large releases on %s', (_name, start) => {
  let store: Store;
  let client: Client;
  const makeTempDir = createTempDirFactory();
  const run = (...args: string[]) => rosterctl(args, { env: { ETCDCTL_ENDPOINTS: store.endpoint } });
  const config = (command: string, ...args: string[]) => run('config', command, PREFIX, '-m', 'why', ...args);
  const apply = async (value: string, ...args: string[]) => {
    const path = await makeTempDir();
    await writeFiles(path, { 'web.env': buildSettings(value).join('\n') });
    return run('apply', `${path}/web.env`, '--lossless', '--prefix', PREFIX, '-m', 'why', ...args);
  };
  const readKeys = async () => {
    const { kvs } = await client.getPrefix(PREFIX);
    const values = [...new Set(kvs.map(({ value }) => Buffer.from(value).toString()))];
    return { keys: kvs.length, values, revisions: new Set(kvs.map((kv) => kv.mod_revision)).size };
  };
  const expectAtomic = async (command: Promise<object>, value: string) => {
    expect(await command).toMatchObject({ code: 0, stderr: '' });
    expect(await readKeys()).toEqual({ keys: 1_000, values: [value], revisions: 1 });
  };
  /** Runs `action` just before the nth commit. */
  const runBeforeCommit = (n: number, action: () => Promise<unknown>) => {
    const { commit } = ClientStore.prototype;
    let commits = 0;
    vi.spyOn(ClientStore.prototype, 'commit').mockImplementation(async function (this: ClientStore, transaction) {
      if (++commits === n) await action();
      return commit.call(this, transaction);
    });
  };

  beforeAll(async () => {
    store = await start();
    client = new Client({ endpoints: [store.endpoint], timeoutMs: 30_000 });
  });
  afterEach(async () => {
    vi.restoreAllMocks();
    await client.delete('/', { prefix: true });
  });
  afterAll(async () => {
    client?.close();
    await store?.stop();
  });

  it('applies, promotes, publishes and rolls back 1,000 keys in one revision each, with a schema in place', async () => {
    const path = await makeTempDir({ schema: '{"required": ["k0"], "properties": {"k999": {"maxLength": 400}}}' });
    expect((await run('config', 'schema', PREFIX, `${path}/schema`)).code).toBe(0);
    const [a, b] = ['a'.repeat(400), 'b'.repeat(400)];
    await expectAtomic(apply(a), a);
    await client.put(formatSubscriberKey(PREFIX, 'app'), '{"runs": 2, "labels": {}, "process": "p", "node": "n1"}');
    await expectAtomic(apply(b, '--canary', '1'), a);
    await expectAtomic(config('promote'), b);
    expect((await apply(b, '--plan')).code).toBe(0);
    await expectAtomic(config('publish', ...buildSettings('c')), 'c');
    await expectAtomic(config('rollback'), b);
    expect((await config('publish', ...buildSettings('x'.repeat(401)))).code).toBe(1);
  });

  it.each(['put', 'del'])('writes nothing after a concurrent %s', async (verb) => {
    await apply('a');
    runBeforeCommit(1, () => run(verb, `${PREFIX}k999`, ...(verb === 'put' ? ['a'] : [])));
    expect(await apply('b')).toMatchObject({ code: 1, stderr: expect.stringContaining('changed after the plan') });
    expect((await readKeys()).values).toEqual(['a']);
  });

  it('resumes an interrupted rollback of more than 1,000 keys', async () => {
    await config('publish', 'pool=1');
    await config('publish', ...buildSettings('a'));
    await config('publish', 'pool=2');
    runBeforeCommit(2, () => Promise.reject(new Error('interrupted')));
    await config('rollback', '--to', '1').catch(() => {});
    expect((await readKeys()).keys).toBe(941);
    expect((await config('rollback', '--to', '1')).code).toBe(0);
    expect(await readKeys()).toMatchObject({ keys: 1, values: ['1'] });
  });

  it('lets a viewer plan a large release, but not publish it', async () => {
    await config('publish', 'pool=1');
    const lines = ['user add root:x', 'user grant-role root root', `user add ann:x --preset viewer --prefix ${PREFIX}`];
    for (const line of [...lines, 'auth enable']) expect((await run(...line.split(' '))).code).toBe(0);
    try {
      const publish = (...flags: string[]) => config('publish', ...buildSettings('a'), '--user', 'ann:x', ...flags);
      const stderr = expect.stringContaining(`cannot write the key "${PREFIX}k0"`);
      expect(await publish('--plan')).toMatchObject({ code: 2, stderr });
      expect(await publish()).toMatchObject({ code: 1, stderr });
    } finally {
      await run('--user', 'root:x', 'auth', 'disable');
    }
    expect((await readKeys()).keys).toBe(1);
  });
});
