import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { SPRING } from '../../../support/spring-values.ts';
import { rosterctl } from '../../run-ctl.ts';
import { createTempDirFactory } from '../../temp-dirs.ts';

const makeTempDir = createTempDirFactory();

/** Creates a key file with the key k1, and returns a function that runs a config subcommand with that file. */
async function setUpKeyFile() {
  const file = join(await makeTempDir(), 'team.key');
  const config = (line: string, stdin = '') =>
    rosterctl(['config', ...line.split(' '), '--secret-key-file', file], { stdin });
  const created = await config('encrypt --new-key k1');
  return { file, config, created };
}

describe('rosterctl config encrypt and config decrypt', () => {
  it('create a key file that only its owner can read', async () => {
    const { file, created } = await setUpKeyFile();
    expect(created).toEqual({
      code: 0,
      stdout: `Wrote ${file}. Copy it to each host that needs to decrypt secrets.\nNever put it in the store.\n`,
      stderr: '',
    });
    expect((await stat(file)).mode & 0o777).toBe(0o600);
  });

  it('encrypt a secret and decrypt it inside other text', async () => {
    const { config } = await setUpKeyFile();
    const { stdout } = await config('encrypt', 'p4ss\n');
    expect(stdout).toMatch(/^sealed\(k1\.[\w-]+\)\n$/);
    expect(await config('decrypt', `password=${stdout}`)).toEqual({ code: 0, stdout: 'password=p4ss\n', stderr: '' });
  });

  it('print JSON', async () => {
    const { config, file } = await setUpKeyFile();
    const json = async (line: string, stdin = '') => JSON.parse((await config(`${line} -w json`, stdin)).stdout);
    expect(await json('encrypt --new-key k2')).toEqual({ file, key: 'k2' });
    for (const secret of ['p"4ss', 'two\nlines\n']) {
      const { value } = await json('encrypt', secret);
      expect(await json('decrypt', `${value}\n`)).toEqual({ value: secret });
    }
  });

  it('print raw values regardless of ETCDCTL_WRITE_OUT', async () => {
    const { file } = await setUpKeyFile();
    const run = async (stdin: string, ...args: string[]) =>
      (await rosterctl(['config', ...args, '--secret-key-file', file], { stdin, env: { ETCDCTL_WRITE_OUT: 'json' } }))
        .stdout;
    const value = await run('p4ss', 'encrypt');
    expect(value).toMatch(/^sealed\(/);
    expect(await run(value, 'decrypt')).toBe('p4ss\n');
  });

  it('re-encrypt values with the newest key', async () => {
    const { config } = await setUpKeyFile();
    const old = (await config('encrypt', 'p4ss')).stdout;
    await config('encrypt --new-key k2');
    const renewed = (await config('encrypt --renew', old)).stdout;
    expect(renewed).toMatch(/^sealed\(k2\./);
    expect((await config('decrypt', old + renewed)).stdout).toBe('p4ss\np4ss\n');
  });

  it.each([
    ['encrypt', '\n', 1, 'nothing to encrypt: the input is empty'],
    ['encrypt --renew', 'plain', 1, 'the input contains no encrypted values'],
    ['encrypt --new-key k2 --renew', '', 128, '--new-key and --renew cannot be used together'],
    ['encrypt --open', '', 1, 'unknown flag: --open'],
    ['decrypt', 'plain', 1, 'the input contains no encrypted values'],
    ['decrypt', SPRING.value, 1, 'to decrypt {cipher} values, add a line "cipher PASSWORD"'],
    ['decrypt --renew', '', 1, 'unknown flag: --renew'],
    ['decrypt --new-key k2', '', 1, 'unknown flag: --new-key'],
    ['seal', 'p4ss', 1, 'unknown command "seal"'],
  ])('reject config %s with the input %j', async (line, stdin, code, text) => {
    const { config } = await setUpKeyFile();
    expect(await config(line, stdin)).toEqual({ code, stdout: '', stderr: expect.stringContaining(text) });
  });

  it.each(['encrypt', 'decrypt'])('require a key file for config %s', async (name) => {
    expect(await rosterctl(['config', name])).toMatchObject({
      code: 128,
      stderr: 'Error: --secret-key-file is required\n',
    });
  });

  it('are suggested when config encrypt receives an encrypted value', async () => {
    const { config } = await setUpKeyFile();
    expect(await config('encrypt', (await config('encrypt', 'p4ss')).stdout)).toMatchObject({
      code: 1,
      stderr: 'Error: the input is already encrypted; use config encrypt --renew or config decrypt\n',
    });
  });
});
