import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { RecordCipher } from '../../../../client/certificates/record-cipher.ts';
import { Client } from '../../../../client/etcd/client.ts';
import { decodeText, encodeValue, prefixRange } from '../../../../client/kv/key.ts';
import { put } from '../../../../client/kv/txn.ts';
import { addSecretKey, readSecretKeys } from '../../../../client/secrets/key-file.ts';
import { GroupRecords, WRITE_ATTEMPTS_MAX } from '../../../../ctl/commands/certificates/group-records.ts';
import type { Context } from '../../../../ctl/context/context.ts';
import { formatGroupPrefix, type RecordPath } from '../../../../model/certificates/record-keys.ts';
import { CERTIFICATES_MAX, type GroupRecord, type RecordContents } from '../../../../model/certificates/records.ts';
import { mergeRegisters, replaceValue } from '../../../../model/certificates/register.ts';
import { splitIntoChunks } from '../../../../model/nested-writes.ts';
import { issueCertificate, type KeyPair } from '../../../../server/transport/tls/issue.ts';
import { issueOdd } from '../../../support/odd-certificates.ts';
import { requirePeers } from '../../../support/peers.ts';
import { freePort } from '../../../support/ports.ts';
import { rosterctl } from '../../run-ctl.ts';
import { type Store, stores } from '../../stores.ts';
import { createTempDirFactory } from '../../temp-dirs.ts';

const DAY_MS = 86_400_000;
const PREFIX = formatGroupPrefix('default');
const createDir = createTempDirFactory();

const root = await issueCertificate({ subject: { CN: 'root' }, usage: 'ca', validityDays: 400 });
const ca = await issueCertificate({ subject: { CN: 'intermediate' }, usage: 'ca', validityDays: 400 }, root);
const issue = (hosts: string[], nowMs?: number) =>
  issueCertificate({ subject: { CN: 'leaf' }, usage: ['serverAuth'], hosts, validityDays: 90 }, ca, nowMs);
const leaf = await issue(['a.test']);
const other = await issue(['b.test']);
const bundle = ({ cert, key }: KeyPair): string => cert + ca.cert + key;

describe.each(stores)('on %s', (storeName, start) => {
  let store: Store;
  let client: Client;
  let keyFile: string;
  let cipher: RecordCipher;

  async function createKeyFile(): Promise<string> {
    const file = join(await createDir(), 'lb.key');
    await addSecretKey(file, 'k1');
    return file;
  }

  beforeAll(async () => {
    store = await start();
    client = new Client({ endpoints: [store.endpoint] });
  });
  afterAll(async () => {
    client.close();
    await store.stop();
  });
  beforeEach(async () => {
    await client.delete('/', { prefix: true });
    keyFile = await createKeyFile();
    cipher = new RecordCipher(await readSecretKeys(keyFile), 'default');
  });

  const run = (line: string, env: Record<string, string> = {}, file = keyFile) =>
    rosterctl(['--endpoints', store.endpoint, 'certificate', ...line.split(' '), '--secret-key-file', file], { env });
  const importText = async (text: string, flags = '', file = keyFile) =>
    run(`import ${join(await createDir({ 'a.pem': text }), 'a.pem')}${flags}`, {}, file);
  const write = (record: GroupRecord) => client.put(PREFIX + record.path, cipher.encrypt(record));
  const readText = async (path: string) => decodeText((await client.range({ key: PREFIX + path })).kvs[0]!.value);
  const read = async (path: RecordPath) =>
    (cipher.decrypt(path, await readText(path)) as GroupRecord).content as RecordContents['imported'];
  const listPaths = async () =>
    (await client.range(prefixRange(PREFIX))).kvs.map(({ key }) => key.slice(PREFIX.length));
  const order = (host: string): GroupRecord => ({
    path: `orders/${host}`,
    content: { directory: '', failures: 3, retryAtMs: 1 },
  });

  it('imports, replaces and deletes a certificate so that no earlier version returns', async () => {
    expect((await importText(bundle(leaf))).stdout).toMatch(/^Imported a\.test \(expires [\d-]+\)\.\nTo see where/);
    const text = await readText('imported/a.test');
    const states = [await read('imported/a.test')];
    expect(text).not.toContain(leaf.key.split('\n')[1]);
    expect((await importText(bundle(leaf))).stdout).toMatch(/^Already stored: a\.test [^\n]*\n$/);
    expect(await readText('imported/a.test')).toBe(text);
    const decrypt = await rosterctl(['config', 'decrypt', '--secret-key-file', keyFile], { stdin: text });
    expect(decrypt).toMatchObject({ code: 1, stdout: '' });

    const shorter = await issue(['a.test'], Date.now() - DAY_MS);
    expect(JSON.parse((await importText(bundle(shorter), ' -w json')).stdout)).toMatchObject({
      group: 'default',
      certificates: [{ names: ['a.test'], outcome: 'replaced' }],
    });
    states.push(await read('imported/a.test'));
    expect(states.reduce(mergeRegisters).current?.pem).toBe(bundle(shorter));
    expect((await run('delete A.test.')).code).toBe(0);
    states.push(await read('imported/a.test'));
    expect(states.reduce(mergeRegisters).current).toBeUndefined();
    await importText(bundle(leaf));
    states.push(await read('imported/a.test'));
    expect(states.reduce(mergeRegisters).current?.pem).toBe(bundle(leaf));
  });

  it.for([
    ['sha1', 'signed with SHA-1'],
    ['secp256k1', 'named curve'],
    ['p224', 'named curve'],
    ['explicitCurve', 'named curve'],
    ['clientOnly', 'server authentication'],
  ] as const)('rejects a certificate that is unusable because of %s', async ([kind, cause], context) => {
    requirePeers(context, 'openssl');
    expect((await importText(issueOdd('a.test', kind, ca) + ca.cert)).stderr).toContain(cause);
    expect(await listPaths()).toEqual([]);
  });

  it('warns if it replaces a certificate that lasts longer', async () => {
    await importText(bundle(leaf));
    const { stderr } = await importText(bundle(await issue(['a.test'], Date.now() - DAY_MS)));
    expect(stderr).toContain('was valid until');
  });

  it('deletes every certificate with the name, and the order', async () => {
    await importText(bundle(await issue(['www.test', 'a.test', '*.w.test'])));
    const digest = createHash('sha256').update('*.w.test,a.test,www.test').digest('hex').slice(0, 12);
    await importText(bundle(leaf));
    await write({ path: 'acme/a.test', content: await read('imported/a.test') });
    for (const host of ['a.test', 'c.test']) await write(order(host));
    expect((await run('delete x.w.test')).stderr).toContain('"*.w.test" covers it');
    expect((await run('delete a.test')).stdout).toMatchInlineSnapshot(`
      "Deleted the acme certificate for a.test.
      Deleted the imported certificate for a.test.
      It also covered *.w.test, www.test.
      Deleted the imported certificate for a.test.
      Cleared the order and backoff of a.test.
      If the host is routed and under an --acme-domain, the issuer orders a new one.
      "
    `);
    expect(JSON.parse((await run('delete c.test -w json')).stdout)).toMatchObject({ deleted: [], orderCleared: true });
    expect(await listPaths()).toEqual(['acme/a.test', `imported/*.w.test+${digest}`, 'imported/a.test']);
    for (const path of await listPaths()) expect((await read(path as RecordPath)).current).toBeUndefined();
    expect((await run('delete a.test')).code).toBe(1);
  });

  it('keeps the account unless a CA has been asked to deactivate it', async () => {
    expect((await run('delete --account')).stderr).toContain('has no ACME account');
    await write({ path: 'account/', content: replaceValue(undefined, { id: 'v', rank: 0, key: '', thumbprint: '' }) });
    const before = await readText('account/');
    expect(await run('delete --account')).toMatchObject({ code: 1, stderr: expect.stringContaining("account's CA") });
    const directory = `https://127.0.0.1:${await freePort()}/dir`;
    await write({ path: 'members/1', content: { node: 'lb-1', digest: '', directory } });
    expect(await run('delete --account')).toMatchObject({ code: 1, stderr: expect.stringContaining('ECONNREFUSED') });
    expect(await readText('account/')).toBe(before);
  });

  it('fails for an unknown host or group', async () => {
    await importText(bundle(leaf));
    const inTypo = ['delete a.test', 'revoke a.test', 'delete --account', 'delete --unreadable --yes', 'reencrypt'];
    for (const line of ['delete b.test', 'revoke b.test', ...inTypo.map((each) => `${each} --group typo`)])
      expect(await run(line), line).toMatchObject({ code: 1, stdout: '', stderr: expect.stringContaining(' has no ') });
    expect(await run('revoke a.test')).toMatchObject({ code: 1, stderr: expect.stringContaining('is imported') });
  });

  it('asks before it removes unreadable records', async () => {
    await importText(bundle(leaf));
    const args = ['--endpoints', store.endpoint, 'certificate', 'delete', '--unreadable', '--secret-key-file'];
    args.push(await createKeyFile());
    expect(await rosterctl(args)).toMatchObject({ code: 1, stderr: expect.stringContaining('--yes') });
    const declined = await rosterctl(args, { answer: () => Promise.resolve('n\n') });
    expect(declined).toMatchObject({ code: 1, stderr: expect.stringContaining('1 of 1 record: imported/a.test') });
    expect(await listPaths()).toEqual(['imported/a.test']);
    expect((await rosterctl(args, { answer: () => Promise.resolve('y\n') })).code).toBe(0);
    expect(await listPaths()).toEqual([]);
  });

  it('rejects another key file until the unreadable records are removed', async () => {
    const newFile = await createKeyFile();
    await importText(bundle(leaf));
    await client.put(`${PREFIX}junk\x1b[2J`, 'x');
    expect((await importText(bundle(other), ' --group internal', newFile)).code).toBe(0);
    for (const { code, stderr } of [
      await importText(bundle(other), '', newFile),
      await run('delete a.test', {}, newFile),
    ])
      expect([code, stderr]).toEqual([
        1,
        expect.stringContaining(`delete --unreadable --secret-key-file ${newFile}\n`),
      ]);
    expect((await run('delete --unreadable --yes')).stdout).toContain('1 unreadable record: junk [2J\n');
    expect(await listPaths()).toEqual(['imported/a.test']);
    await run('delete --unreadable --yes', {}, newFile);
    expect((await importText(bundle(other), '', newFile)).code).toBe(0);
    expect((await client.range(prefixRange(formatGroupPrefix('internal')))).count).toBe(1);
  });

  it('re-encrypts all records except those of members', async () => {
    await importText(bundle(leaf));
    await write(order('a.test'));
    await write({ path: 'members/1', content: { node: 'lb-1', digest: '' } });
    const before = await read('imported/a.test');
    await addSecretKey(keyFile, 'k2');
    cipher = new RecordCipher(await readSecretKeys(keyFile), 'default');
    await client.put(`${PREFIX}acme/x`, 'x');
    const { code, stdout } = await run('reencrypt -w json');
    const records = ['imported/a.test', 'orders/a.test'];
    expect([code, JSON.parse(stdout)]).toEqual([1, { group: 'default', key: 'k2', records, failed: ['acme/x'] }]);
    expect([await read('imported/a.test'), await readText('imported/a.test')]).toEqual([
      before,
      expect.stringContaining('"k2"'),
    ]);
    await run('delete --unreadable --yes');
    expect(await run('reencrypt')).toMatchObject({ code: 0, stdout: 'Nothing to change in group default.\n' });
  });

  it('builds on a concurrent write, and gives up if they continue', async () => {
    let conflicts = 1;
    const txn: Client['txn'] = async (request) => {
      if (conflicts-- > 0) await write(order('a.test'));
      return client.txn(request);
    };
    const context = { client: { txn }, call: {} } as unknown as Context;
    const records = await GroupRecords.open(context, { secretKeyFile: keyFile });
    const seen: unknown[] = [];
    const update = () =>
      records.update('orders/a.test', (stored) => {
        seen.push(stored?.record);
        return order('a.test');
      });
    expect([await update(), seen]).toEqual([true, [undefined, order('a.test')]]);
    conflicts = WRITE_ATTEMPTS_MAX;
    await expect(update()).rejects.toThrow('keeps changing');
  });

  // The remaining tests do not depend on the store.
  if (storeName !== 'Roster') return;

  const certbot = {
    'cert.pem': leaf.cert,
    'chain.pem': ca.cert,
    'fullchain.pem': leaf.cert + ca.cert,
    'privkey.pem': leaf.key,
  };
  const lego = {
    'a.test.crt': leaf.cert + ca.cert,
    'a.test.issuer.crt': ca.cert,
    'a.test.key': leaf.key,
    'a.test.json': '{}',
  };
  const acmeSh = {
    'a.test.cer': leaf.cert,
    'ca.cer': ca.cert,
    'fullchain.cer': leaf.cert + ca.cert,
    'a.test.key': leaf.key,
  };
  const loose = { crt: leaf.cert, key: leaf.key, ca: ca.cert };

  it.each<[string, Record<string, string | Uint8Array>, string, Record<string, string>?]>([
    ['a Certbot directory', certbot, ' @'],
    ["Certbot's chain", certbot, ' @/fullchain.pem'],
    ['from a Certbot hook', certbot, '', { RENEWED_LINEAGE: '' }],
    ['a lego directory', lego, ' @'],
    ['from a lego hook', lego, '', { LEGO_CERT_PATH: 'a.test.crt', LEGO_CERT_KEY_PATH: 'a.test.key' }],
    ['an acme.sh directory', acmeSh, ' @'],
    ['from an acme.sh hook', acmeSh, '', { CERT_FULLCHAIN_PATH: 'fullchain.cer', CERT_KEY_PATH: 'a.test.key' }],
    [
      'a download',
      { 'certificate.crt': leaf.cert, 'ca_bundle.crt': ca.cert, 'private.key': leaf.key, 'a.key': other.key },
      ' @',
    ],
    ['a .ca-bundle', { 'a.crt': leaf.cert, 'a.ca-bundle': ca.cert, 'key.pem': leaf.key }, ' @'],
    ['separate files', loose, ' @/crt @/key --chain @/ca'],
    ['a reversed chain', { pem: leaf.key + ca.cert + leaf.cert }, ' @/pem'],
    ['UTF-16', { pem: Buffer.from(`\ufeff${bundle(leaf).replaceAll('\n', '\r\n')}`, 'utf16le') }, ' @/pem'],
  ])('imports %s', async (_, files, args, variables = {}) => {
    const dir = await createDir(files);
    const env = Object.fromEntries(Object.entries(variables).map(([name, file]) => [name, join(dir, file)]));
    expect(await run(`import${args.replaceAll('@', dir)}`, env)).toMatchObject({ code: 0, stderr: '' });
    expect((await read('imported/a.test')).current?.pem).toBe(bundle(leaf));
  });

  it('imports all certificates of a directory, and warns about a missing chain', async () => {
    const expired = await issue(['a.test'], Date.now() - 100 * DAY_MS);
    const dir = await createDir({
      'a/a.pem': bundle(leaf),
      'old/a.pem': bundle(expired),
      'b/b.pem': other.cert + other.key,
    });
    expect((await run(`import ${dir}`)).stderr).toMatch(/^Warning: \S+b\.pem has no intermediate certificate[^\n]*\n$/);
    expect(await listPaths()).toEqual(['imported/a.test', 'imported/b.test']);
  });

  it('rejects unusable input', async () => {
    const many = Array.from({ length: 500 }, (_, index) => `${'x'.repeat(50)}${index}.test`);
    for (const [text, message] of [
      [leaf.cert + other.key, 'the key does not match'],
      [leaf.cert, 'found no matching private key'],
      [leaf.key, 'no PEM certificate'],
      [leaf.key + leaf.cert + ca.cert.slice(0, 100), 'truncated'],
      [bundle(await issue(['a.test'], Date.now() - 100 * DAY_MS)), 'expired at'],
      [bundle(await issue(['a.test'], Date.now() + 2 * DAY_MS)), 'not valid before'],
      [bundle(await issue(['a/b.test'])), 'is not a host name'],
      [bundle(await issue(many)), 'exceed 32 KiB'],
    ] as const)
      expect(await importText(text)).toMatchObject({ code: 1, stderr: expect.stringContaining(message) });
    const dir = await createDir({ ...loose, root: root.cert });
    expect((await run(`import ${dir}/crt ${dir}/key --chain ${dir}/root`)).stderr).toContain('not contain its issuer');
    expect((await run(`import ${dir}/crt ${dir}/none`)).stderr).toContain('none: no such file');
    expect((await run(`import ${dir}`)).stderr).toContain('no server certificate');
    for (const line of ['import', 'import x --group A/b', 'delete', 'delete a.test --account'])
      expect((await run(line)).code, line).toBe(128);
    expect(await listPaths()).toEqual([]);
  });

  it('replaces but does not add certificates in a full group', async () => {
    await importText(bundle(leaf));
    const content = replaceValue(undefined, { id: 'v', rank: 1, pem: '', names: [], validFromMs: 0, validToMs: 1 });
    const puts = Array.from({ length: CERTIFICATES_MAX - 1 }, (_, index) =>
      put(`${PREFIX}acme/${index}`, encodeValue(cipher.encrypt({ path: `acme/${index}`, content }))),
    );
    for (const success of splitIntoChunks(puts, 128)) await client.txn({ success });
    expect((await importText(bundle(other))).stderr).toContain('limited to 5000');
    expect((await importText(bundle(await issue(['a.test'])))).code).toBe(0);
  });
});
