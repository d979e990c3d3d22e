import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect, type RosterClient } from '../../../../client/index.ts';
import { ClientStore } from '../../../../client/kv/model-store.ts';
import { addSecretKey, readSecretKeys } from '../../../../client/secrets/key-file.ts';
import { SecretKeys } from '../../../../client/secrets/secret-keys.ts';
import { rosterctl } from '../../run-ctl.ts';
import { type Store, tieredStores } from '../../stores.ts';
import { createTempDirFactory } from '../../temp-dirs.ts';

const encryptWithForeignKey = (name: string) =>
  SecretKeys.parse(SecretKeys.generateKeyLine(name), 'other.key').encrypt('theirs');

describe.each(tieredStores)('config reencrypt on %s', (_, start) => {
  const makeTempDir = createTempDirFactory();
  let store: Store;
  let client: RosterClient;
  let file: string;
  let oldCiphertext: string;
  const run = (...args: string[]) => rosterctl(args, { env: { ETCDCTL_ENDPOINTS: store.endpoint } });
  const reencrypt = (...args: string[]) => run('config', 'reencrypt', '--secret-key-file', file, ...args);
  const read = async (key: string) => (await run('get', key, '--print-value-only')).stdout.trim();

  beforeAll(async () => {
    store = await start();
    client = connect({ endpoints: [store.endpoint], timeoutMs: 30_000 });
    file = join(await makeTempDir(), 'team.key');
    await addSecretKey(file, 'k1');
    oldCiphertext = (await readSecretKeys(file)).encrypt('sécret');
    await addSecretKey(file, 'k2');
  });
  afterEach(() => void vi.restoreAllMocks());
  afterAll(async () => {
    client?.close();
    await store?.stop();
  });

  it("keeps leases, surrounding text and other teams' secrets, and is idempotent", async () => {
    const foreign = encryptWithForeignKey('pay');
    const lease = (await run('lease', 'grant', '600')).stdout.split(' ')[1]!;
    await run('put', '/a/url', `ü:${oldCiphertext}@${foreign}`, '--lease', lease);
    expect((await reencrypt('/a', '--plan')).code).toBe(2);
    expect(await read('/a/url')).toContain(oldCiphertext);
    expect(await reencrypt('/a')).toMatchObject({ code: 0, stderr: expect.stringContaining('key pay is not in') });
    const [ours = '', theirs] = (await read('/a/url')).split('@');
    expect(ours).toContain('sealed(k2.');
    expect([(await readSecretKeys(file)).decrypt(ours), theirs]).toEqual(['ü:sécret', foreign]);
    expect((await client.etcd.getPrefix('/a/')).kvs[0]!.lease).toBe(BigInt(`0x${lease}`));
    expect((await reencrypt('/a')).stdout).toBe('Nothing to change.\n');
  });

  it('publishes releases of any size, but not during a canary', async () => {
    await Promise.all(Array.from({ length: 130 }, (_, i) => client.etcd.put(`/b/web/db/${i}`, oldCiphertext)));
    await run('config', 'publish', '/b/web/', '-m', 'First');
    const config = await client.config('/b/web/', { instance: 'one', allowEncrypted: true });
    const canary = () => run('config', 'publish', '/b/web/', 'x=1', '-m', 'Try', '--canary', '1');
    await vi.waitUntil(async () => (await canary()).code === 0, { timeout: 30_000 });
    expect(await reencrypt('/b/web/db/')).toMatchObject({ code: 1, stderr: expect.stringContaining('canary in') });
    config.close();
    await run('config', 'abort', '/b/web/');
    expect((await reencrypt('/b/')).stdout).toContain('Published release 3 of /b/web/.\nRe-encrypted 130 values');
    expect(await read('/b/web/db/99')).toContain('sealed(k2.');
  });

  it('prints JSON, and rejects an oversized release during --plan', async () => {
    await run('config', 'publish', '/json/', `password=${oldCiphertext}`, '-m', 'First');
    const result = { prefix: '/json/', keys: ['/json/password'], failed: [], releases: [] };
    expect(JSON.parse((await reencrypt('/json/', '--plan', '-w', 'json')).stdout)).toEqual(result);
    await run('put', '/json/large', 'x'.repeat(600_000));
    expect(await reencrypt('/json/', '--plan')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('limited to'),
    });
    await run('del', '/json/large');
    const releases = [{ prefix: '/json/', release: 2 }];
    expect(JSON.parse((await reencrypt('/json/', '-w', 'json')).stdout)).toEqual({ ...result, releases });
  });

  it('fails on apply-managed or undecryptable values after re-encrypting the rest', async () => {
    const repository = await makeTempDir({ managed: oldCiphertext });
    await run('apply', repository, '--prefix', '/c/');
    await run('put', '/c/copy', oldCiphertext);
    await run('put', '/c/namesake', encryptWithForeignKey('k1'));
    expect(await reencrypt('/c/')).toMatchObject({ code: 1, stderr: expect.stringContaining('re-encrypt 2 values') });
    expect(await read('/c/copy')).toContain('sealed(k2.');
    expect((await run('apply', repository, '--prefix', '/c/', '--plan')).code).toBe(0);
  });

  it('skips apply-managed values when the user has only team-scoped permissions', async () => {
    await run('apply', await makeTempDir({ managed: oldCiphertext }), '--prefix', '/team/');
    const grants = ['/team/', '/roster/apply/default//team/'].map(
      (prefix) => `role grant-permission t readwrite ${prefix} --prefix`,
    );
    for (const line of [
      'user add root:pw',
      'user add t:pw',
      'role add t',
      'user grant-role t t',
      ...grants,
      'auth enable',
    ]) {
      expect(await run(...line.split(' '))).toMatchObject({ code: 0 });
    }
    onTestFinished(async () => {
      await run('auth', 'disable', '--user', 'root:pw');
    });
    expect(await reencrypt('/team/', '--user', 't:pw')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('managed by rosterctl apply'),
    });
  });

  it.each(['plain', 'released'])('does not overwrite a concurrent change to a %s key', async (kind) => {
    await run('put', `/${kind}/key`, oldCiphertext);
    if (kind === 'released') await run('config', 'publish', '/released/', '-m', 'First');
    vi.spyOn(ClientStore.prototype, 'commit').mockImplementationOnce(async function (this: ClientStore, transaction) {
      await client.etcd.put(`/${kind}/key`, 'newer');
      return this.commit(transaction);
    });
    expect((await reencrypt(`/${kind}/`)).code).toBe(1);
    expect(await read(`/${kind}/key`)).toBe('newer');
  });

  it.each(['', '/', '/_roster/releases/', '/missing/'])('rejects the prefix "%s"', async (prefix) => {
    expect((await reencrypt(prefix)).stderr).toMatch(/reserved for Roster|no keys found/);
  });
});
