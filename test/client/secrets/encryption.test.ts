import { chmod, chown, mkdir, mkdtemp, readdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { inspect } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { connect, type RosterClient } from '../../../client/index.ts';
import { addSecretKey, readFileStamp, readSecretKeys, waitForKeyFileChange } from '../../../client/secrets/key-file.ts';
import { SecretKeys } from '../../../client/secrets/secret-keys.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { createTempDirFactory } from '../../ctl/temp-dirs.ts';
import { TestMember } from '../../server/api/security/member.ts';
import { SPRING, SPRING_VALUES } from '../../support/spring-values.ts';

let directory: string;
let file: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'roster-sealed-'));
  file = join(directory, 'team.key');
});
afterAll(() => rm(directory, { recursive: true, force: true }));

const runSealCommand = (stdin: string, ...args: string[]) =>
  rosterctl(['config', 'encrypt', '--secret-key-file', file, ...args], { stdin });
const runDecrypt = (stdin: string) => rosterctl(['config', 'decrypt', '--secret-key-file', file], { stdin });

describe('an encrypted value', () => {
  const firstKeyLine = SecretKeys.generateKeyLine('k1');
  const secondKeyLine = SecretKeys.generateKeyLine('k2');
  const oldKeys = SecretKeys.parse(firstKeyLine, 'team.key');

  it('is decrypted anywhere in a string, and has a different ciphertext each time', () => {
    const sealed = oldKeys.encrypt('pä ss');
    expect(sealed).toMatch(/^sealed\(k1\.[\w-]+\)$/);
    expect(oldKeys.encrypt('pä ss')).not.toBe(sealed);
    expect(oldKeys.decrypt(`postgres://web:${sealed}@db1/${sealed}`)).toBe('postgres://web:pä ss@db1/pä ss');
    expect(oldKeys.decrypt('sealed(nothing)')).toBe('sealed(nothing)');
  });

  it('is decrypted with any key in the file, and encrypted with the first', () => {
    const both = SecretKeys.parse(`\ufeff# new\r\n${secondKeyLine}\r\n  ${firstKeyLine}`, 'team.key');
    const sealed = oldKeys.encrypt('secret');
    const renewed = both.reencrypt(`a ${sealed} b`);
    expect(renewed).toMatch(/^a sealed\(k2\..*\) b$/);
    expect([both.decrypt(sealed), both.decrypt(renewed)]).toEqual(['secret', 'a secret b']);
    expect(() => oldKeys.decrypt(renewed)).toThrow('encrypted with key k2, which is not in team.key');
  });

  it('fails to decrypt after tampering or with a different key of the same name', () => {
    const sealed = oldKeys.encrypt('secret');
    const other = SecretKeys.parse(SecretKeys.generateKeyLine('k1'), 'other.key');
    const changed = sealed.replace(/\.(.)/, (_, first) => `.${first === 'A' ? 'B' : 'A'}`);
    for (const decrypt of [
      () => other.decrypt(sealed),
      () => oldKeys.decrypt(changed),
      () => oldKeys.decrypt('sealed(k1.AAAA)'),
    ]) {
      expect(decrypt).toThrow(/cannot decrypt with key k1 in (?:other|team)\.key/);
    }
  });

  it.each([
    ['', 'team.key contains no keys'],
    ['k1', 'team.key, line 1: expected a name and a key'],
    [`\n${firstKeyLine}k2 c2VjcmV0`, 'team.key, line 3: expected a name and a key'],
    ['cipher a\ncipher-salt c2VjcmV0', "team.key, line 2: expected Spring's encrypt.salt in hexadecimal"],
    [firstKeyLine + firstKeyLine, 'team.key, line 2: duplicate key name k1'],
  ])('cannot use the invalid key file %j', (text, message) => {
    let error = '';
    try {
      SecretKeys.parse(text, 'team.key');
    } catch (thrown) {
      error = (thrown as Error).message;
    }
    expect(error).toContain(message);
    expect(error).not.toContain('c2VjcmV0');
  });
});

describe('a Spring {cipher} value', () => {
  const keys = SecretKeys.parse(`${SPRING.lines}\r\n${SecretKeys.generateKeyLine('k1')}`, 'team.key');

  it.each(SPRING_VALUES)('decrypts to $secret', ({ lines, value, secret }) => {
    expect(SecretKeys.parse(lines, 'team.key').decrypt(`a: '${value}'`)).toBe(`a: '${secret}'`);
  });

  it('is left unchanged without the password, during re-encryption, and inside another secret', () => {
    expect(SecretKeys.parse(SecretKeys.generateKeyLine('k1'), 'team.key').decrypt(SPRING.value)).toBe(SPRING.value);
    expect(keys.reencrypt(SPRING.value)).toBe(SPRING.value);
    expect(keys.decrypt(keys.encrypt(SPRING.value))).toBe(SPRING.value);
  });

  // The second password happens to produce valid padding.
  it.each(['wrong', '347'])('is rejected with the incorrect password %s', (password) => {
    const wrong = SecretKeys.parse(`cipher ${password}`, 'team.key');
    expect(() => wrong.decrypt(SPRING.value)).toThrow('the password or salt in team.key does not match');
  });

  it.each([SPRING.value.slice(0, -1), '{cipher}AQBz+k/9==', '{cipher}{key:a}00'])(
    'is rejected if truncated or unsupported: %s',
    (value) => {
      expect(() => keys.decrypt(value)).toThrow('truncated or requires a keystore or RSA');
    },
  );

  it('uses a password line that is never used for encryption', () => {
    expect(keys.encrypt('a')).toMatch(/^sealed\(k1\./);
    expect(() => SecretKeys.parse(SPRING.lines, 'team.key').encrypt('a')).toThrow('no encryption key');
    expect(() => SecretKeys.generateKeyLine('cipher')).toThrow('reserved');
  });
});

describe('a key file', () => {
  const createDirectory = createTempDirFactory();
  const newPath = async () => join(await createDirectory({}), 'team.key');

  it('is reported as changed only once it is created', async () => {
    const path = await newPath();
    const stamp = await readFileStamp(path);
    const changed = waitForKeyFileChange(path, stamp, new AbortController().signal).then(() => readSecretKeys(path));
    expect(await readFileStamp(path)).toBe(stamp);
    await addSecretKey(path, 'k1');
    expect((await changed).names).toEqual(['k1']);
  });

  it.each(['utf8', 'utf16le'] as const)('is accepted in Windows format, encoded as %s', async (encoding) => {
    const path = await newPath();
    await writeFile(path, `\ufeff${SecretKeys.generateKeyLine('k1').trim()}\r\n`, { mode: 0o600, encoding });
    await addSecretKey(path, 'k2');
    expect((await readSecretKeys(path)).names).toEqual(['k2', 'k1']);
  });

  it('accepts a new key through a symlink', async () => {
    const path = await newPath();
    await addSecretKey(path, 'k1');
    await symlink(path, `${path}.link`);
    await addSecretKey(`${path}.link`, 'k2');
    expect((await readSecretKeys(path)).names).toEqual(['k2', 'k1']);
  });

  describe.runIf(process.geteuid?.() === 0)('with other owners and modes', () => {
    async function create(path: string, uid: number, mode: number): Promise<string> {
      await addSecretKey(path, 'k1');
      await chown(path, uid, 10001);
      await chmod(path, mode);
      return path;
    }

    /** Reproduces the layout of a Kubernetes Secret volume. */
    async function mount(mode: number): Promise<string> {
      const path = await newPath();
      const version = '..2026_01_31_12_00_00.123456789';
      await mkdir(join(dirname(path), version));
      await create(join(dirname(path), version, 'team.key'), 0, mode);
      await symlink(version, join(dirname(path), '..data'));
      await symlink('..data/team.key', path);
      return path;
    }

    it.each(['400', '440', '640', '444', '644'])('is accepted in a Kubernetes Secret with mode %s', async (mode) => {
      expect((await readSecretKeys(await mount(Number.parseInt(mode, 8)))).names).toEqual(['k1']);
    });

    it('is accepted as a systemd credential', async () => {
      expect((await readSecretKeys(await create(await newPath(), 0, 0o440))).names).toEqual(['k1']);
    });

    it.each([
      [0, '0644', 'fsGroup'],
      [0, '0660', 'chmod 640'],
      [10001, '0640', 'chmod 600'],
    ])('is rejected with owner %i and mode %s', async (uid, mode, advice) => {
      const path = await create(await newPath(), uid, Number.parseInt(mode, 8));
      await expect(readSecretKeys(path)).rejects.toThrow(new RegExp(`mode ${mode}.*${advice}`));
    });

    it('is rejected in a Kubernetes Secret if it is world-writable', async () => {
      await expect(readSecretKeys(await mount(0o666))).rejects.toThrow('mode 0666');
    });

    it('stays group-readable when root adds a key', async () => {
      const path = await create(await newPath(), 0, 0o640);
      await addSecretKey(path, 'k2');
      expect(await stat(path)).toMatchObject({ uid: 0, gid: 10001, mode: 0o100640 });
    });
  });

  it('is rejected with a reason if it is missing or is a directory', async () => {
    await expect(readSecretKeys(await newPath())).rejects.toThrow('team.key: no such file');
    await expect(readSecretKeys(directory)).rejects.toThrow('it is a directory');
    await expect(addSecretKey(join(directory, 'no/team.key'), 'k1')).rejects.toThrow('cannot write the key file');
  });

  it('is not echoed in the error if its contents are passed as the path', async () => {
    await expect(readSecretKeys(SecretKeys.generateKeyLine('k1'))).rejects.toThrow(
      /^expected the path .*, not its contents$/,
    );
  });
});

describe('rosterctl config encrypt and decrypt', () => {
  it('generates keys, and encrypts, decrypts and re-encrypts values', async () => {
    expect((await runSealCommand('', '--new-key', 'k1')).stdout).toContain(`Wrote ${file}.`);
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    const sealed = (await runSealCommand('p4ss\n')).stdout.trimEnd();
    expect(await runDecrypt(`a ${sealed}\n`)).toMatchObject({ code: 0, stdout: 'a p4ss\n' });
    const certificate = (await runSealCommand('line 1\nline 2\n')).stdout;
    expect((await runDecrypt(certificate)).stdout).toBe('line 1\nline 2\n\n');
    await runSealCommand('', '--new-key', 'k2');
    expect((await runSealCommand(sealed, '--renew')).stdout).toMatch(/^sealed\(k2\./);
    expect((await readFile(file, 'utf8')).split('\n')).toHaveLength(3);
    expect(await readdir(directory)).toEqual(['team.key']);
  });

  it('rejects invalid usage', async () => {
    expect(await runSealCommand('', '--new-key', 'k1')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('already has'),
    });
    expect(await runSealCommand('\n')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('the input is empty'),
    });
    expect((await runSealCommand((await runSealCommand('once')).stdout)).stderr).toContain('already encrypted');
    expect((await runDecrypt(SPRING.value)).stderr).toContain('add a line "cipher PASSWORD"');
    expect(await runDecrypt('plain\n')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('no encrypted'),
    });
    expect((await rosterctl(['config', 'encrypt'])).code).toBe(128);
    await chmod(file, 0o644);
    const worldReadable = await runSealCommand('x');
    await chmod(file, 0o600);
    expect(worldReadable).toMatchObject({ code: 1, stderr: expect.stringContaining('chmod 600') });
  });
});

describe('client.config with a key file', () => {
  let member: TestMember;
  let client: RosterClient;
  beforeAll(async () => {
    member = await TestMember.start();
    client = connect({ endpoints: [member.endpoint] });
  });
  afterAll(async () => {
    client.close();
    await member.stop();
  });

  it('decrypts secrets and keeps them out of snapshots and errors', async () => {
    await client.put('/config/web/password', (await runSealCommand('p4ss')).stdout.trimEnd());
    const snapshot = join(directory, 'web.json');
    const strict = {
      '~standard': {
        version: 1,
        vendor: 'test',
        validate: (value: unknown) => {
          const { password } = value as { password: string };
          const issues = [{ message: `${password} is too short`, path: ['password'] }];
          return password.length < 4 ? { issues } : { value };
        },
      },
    } as const;
    const config = await client.config('/config/web/', { secretKeyFile: file, snapshot, schema: strict as never });
    expect(config.value).toEqual({ password: 'p4ss' });
    const problem = new Promise<Error>((resolve) => config.once('problem', resolve));
    await client.put('/config/web/password', (await runSealCommand('abc')).stdout.trimEnd());
    expect((await problem).message).toContain('/config/web/password: the reason is hidden');
    config.close();
    await expect.poll(() => readFile(snapshot, 'utf8').catch(() => '')).toContain('sealed(');
    expect(await readFile(snapshot, 'utf8')).not.toContain('p4ss');
    const raw = await client.config('/config/web/', { allowEncrypted: true });
    expect(raw.value).toEqual({ password: expect.stringMatching(/^sealed\(/) });
  });

  it('rejects an encrypted value without a key file, unless the schema ignores it', async () => {
    const prefix = '/config/keyless/';
    await client.put(`${prefix}pool`, '1');
    await client.put(`${prefix}password`, 'plain');
    using running = await client.config(prefix);
    const problem = new Promise<Error>((resolve) => running.once('problem', resolve));
    const sealed = (await runSealCommand('p4ss')).stdout.trimEnd();
    await client.put(`${prefix}password`, sealed);
    const reason = `cannot decrypt ${prefix}password`;
    expect([(await problem).message, running.value]).toEqual([
      expect.stringContaining(reason),
      { pool: '1', password: 'plain' },
    ]);
    for (const password of [z.string(), z.string().transform(btoa).optional(), z.url()])
      await expect(client.config(prefix, { schema: z.object({ password }) })).rejects.toThrow(reason);
    using other = await client.config(prefix, { schema: z.object({ pool: z.string() }) });
    expect([other.value, await client.get(`${prefix}password`)]).toEqual([{ pool: '1' }, sealed]);
  });

  const createFailingSchema = (issue: (secret: string) => { message: string; path?: string[] }) =>
    z.string().superRefine((text, context) => {
      if (!text.startsWith('[')) context.addIssue({ code: 'custom', ...issue(text) });
    });
  it.each([
    [
      'an exception',
      z.string().transform((text) => JSON.parse(text)),
      'the schema threw an error; the reason is hidden',
    ],
    ['a part', createFailingSchema((text) => ({ message: text.slice(0, 7) })), '/token: the reason is hidden'],
    ['an encoding', createFailingSchema((text) => ({ message: btoa(text) })), '/token: the reason is hidden'],
    ['a path', createFailingSchema((text) => ({ message: 'unknown', path: [text] })), '/token: the reason is hidden'],
    ['a fixed message', createFailingSchema(() => ({ message: 'expected a list' })), '/token: expected a list'],
  ])('does not leak plaintext when the schema fails with %s', async (name, token, expected) => {
    const instance = name.replaceAll(' ', '-');
    const prefix = `/config/${instance}/`;
    await client.put(`${prefix}token`, (await runSealCommand('["first"]')).stdout.trimEnd());
    const config = await client.config(prefix, { secretKeyFile: file, instance, schema: z.object({ token }) });
    const problem = new Promise<Error>((resolve) => config.once('problem', resolve));
    await client.put(`${prefix}token`, (await runSealCommand('hunter2-Xq7')).stdout.trimEnd());
    const report = () => client.get(`/_roster/subscribers/${prefix}${instance}`);
    await expect.poll(report).toContain(expected);
    expect(`${inspect(await problem)} ${await report()}`).not.toMatch(/hunter2|aHVudGVy/);
    config.close();
  });

  it('decrypts Spring values, and recovers once the file mode is fixed', async () => {
    const secretKeyFile = join(directory, 'spring.key');
    await writeFile(secretKeyFile, SPRING.lines, { mode: 0o600 });
    const config = await client.config('/config/spring/', { secretKeyFile });
    const problem = new Promise<Error>((resolve) => config.once('problem', resolve));
    await chmod(secretKeyFile, 0o644);
    await client.put('/config/spring/password', SPRING.value);
    expect((await problem).message).toContain('chmod 600');
    await chmod(secretKeyFile, 0o600);
    await expect.poll(() => config.value).toEqual({ password: SPRING.secret });
    config.close();
  });

  it('reports a missing key, and recovers once it is added to the file', async () => {
    const config = await client.config('/config/app/', { secretKeyFile: file });
    const problem = new Promise<Error>((resolve) => config.once('problem', resolve));
    const newer = SecretKeys.generateKeyLine('k3');
    const sealed = SecretKeys.parse(newer, file).encrypt('new');
    await client.put('/config/app/token', sealed);
    expect((await problem).message).toContain('/config/app/token: encrypted with key k3, which is not in');
    const changed = new Promise((resolve) => config.once('change', resolve));
    await writeFile(file, newer);
    expect(await changed).toEqual({ token: 'new' });
    config.close();
  });
});
