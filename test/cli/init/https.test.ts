import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { runInit } from '../../../cli/init/command.ts';
import { planServiceFile } from '../../../cli/init/service-file.ts';
import { SecretKeys } from '../../../client/secrets/secret-keys.ts';
import { SettingsFile } from '../../../server/programs/setup/settings-file.ts';

const ACME = '--acme-email ops@example.com --acme-domain example.com';

function createFixture() {
  // The service's sandbox hides this directory, unlike some values of TMPDIR.
  const directory = mkdtempSync('/tmp/roster-init-https-');
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const write = (name: string, text: string, mode = 0o600) => {
    writeFileSync(join(directory, name), text, { mode });
    return join(directory, name);
  };
  const key = write('lb.key', SecretKeys.generateKeyLine('k1'));
  const file = join(directory, 'settings');
  return {
    directory,
    key,
    write,
    acme: `${ACME} --secret-key-file ${key}`,
    init: (line: string) => runInit(['renderer', ...line.split(' '), '--confdir', directory, '--output', file]),
    readVariables: () => new SettingsFile(file).variables,
    readResource: () => readFileSync(join(directory, 'conf.d/routes.toml'), 'utf8'),
  };
}

// A first run with --proxy has --force, because the host may have the proxy's own configuration file.
describe('roster init renderer --acme-email', () => {
  it('writes the variables, and moves from staging to production without a reset', async () => {
    const { init, acme, key, readVariables, readResource } = createFixture();
    const output = await init(`--proxy haproxy --proxy-http-port 81 ${acme} --acme-directory staging --force`);
    expect(output).toContain('browsers do not trust the staging CA');
    const production = {
      CONFD_ACME_EMAIL: 'ops@example.com',
      CONFD_ACME_DOMAIN: 'example.com',
      CONFD_SECRET_KEY_FILE: key,
    };
    expect(readVariables()).toMatchObject({ ...production, CONFD_ACME_DIRECTORY: 'staging' });
    const resource = readResource();
    expect(resource).toContain('proxy_https_redirect = true');
    expect(await init(`--proxy haproxy ${acme} --acme-directory=`)).not.toContain('note:');
    expect(readVariables()).toMatchObject(production);
    expect(readVariables().CONFD_ACME_DIRECTORY).toBeUndefined();
    await expect(init('--acme-directory https://ca.example --acme-domain a.com')).rejects.toThrow(
      /--force.*\n {2}CONFD_ACME_DOMAIN$/,
    );
    await init('--acme-domain a.com,b.com --force');
    expect(readVariables().CONFD_ACME_DOMAIN).toBe('a.com,b.com');
    expect(readResource()).toBe(resource);
  });

  it('saves the paths of the DNS hook and the HMAC key', async () => {
    const { init, acme, write, readVariables } = createFixture();
    const [hook, macKey] = [write('hook', '', 0o700), write('eab.key', 'c2VjcmV0\n')];
    await init(`${acme} --acme-dns-hook ${relative('.', hook)} --acme-eab-kid k --acme-eab-key-file ${macKey}`);
    expect(readVariables()).toMatchObject({
      CONFD_ACME_DNS_HOOK: hook,
      CONFD_ACME_EAB_KID: 'k',
      CONFD_ACME_EAB_KEY_FILE: macKey,
    });
  });

  it('turns ordering off with an empty address, and keeps the key file', async () => {
    const { init, acme, readVariables } = createFixture();
    await init(`${acme} --acme-skip-check`);
    await expect(init('--secret-key-file= --force')).rejects.toThrow('CONFD_ACME_EMAIL requires --secret-key-file');
    await init('--acme-email= --force');
    expect(Object.keys(readVariables()).sort()).toEqual(['CONFD_CONFDIR', 'CONFD_SECRET_KEY_FILE']);
  });

  it('does not turn the redirect on for an existing proxy, or against the flag', async () => {
    const { init, acme, readResource } = createFixture();
    expect(await init(`--proxy haproxy ${acme} --https-redirect=false --force`)).not.toContain('note:');
    for (const force of ['', ' --force']) {
      expect(await init(`--proxy haproxy ${acme}${force}`)).toContain('run again with --https-redirect');
      expect(readResource()).not.toContain('proxy_https_redirect = true');
    }
  });

  it('uses the key file from confd.toml, and does not silently override it', async () => {
    const { init, key, write } = createFixture();
    write('confd.toml', `secret_key_file = "${key}"\n`);
    await init(ACME);
    const other = write('other.key', SecretKeys.generateKeyLine('k1'));
    await expect(init(`--secret-key-file ${other}`)).rejects.toThrow(`already uses the key file ${key}`);
  });

  it.each([
    [ACME, '--acme-email requires --secret-key-file'],
    ['--acme-domain a.com', '--acme-domain requires --acme-email'],
    [`${ACME} --secret-key-file DIR/none`, 'no such file'],
    [`${ACME} --secret-key-file DIR/open.key`, 'other users can access it'],
    [`${ACME} --secret-key-file DIR/spring.key`, 'has no encryption key'],
    [`${ACME} --secret-key-file DIR/lb.key --acme-ca-file DIR/lb.key`, 'contains no certificate'],
    [`${ACME} --secret-key-file DIR/lb.key --acme-dns-hook DIR/lb.key`, 'must be an executable file'],
    [
      `${ACME} --secret-key-file DIR/lb.key --acme-eab-kid k --acme-eab-key-file DIR/spring.key`,
      "only the CA's HMAC key",
    ],
  ])('rejects "%s" and writes nothing', async (line, message) => {
    const { init, directory, write } = createFixture();
    write('open.key', SecretKeys.generateKeyLine('k1'), 0o644);
    write('spring.key', 'cipher password\n');
    await expect(init(`--proxy haproxy --force ${line.replaceAll('DIR', directory)}`)).rejects.toThrow(message);
    expect(readdirSync(directory).sort()).toEqual(['lb.key', 'open.key', 'spring.key']);
  });
});

describe('a file for the packaged service', () => {
  it('is copied if the sandbox hides it, and a different copy is never lost', async () => {
    const { directory, key, write } = createFixture();
    const copy = join(directory, 'renderer.key');
    const plan = (source: string, force = false) =>
      planServiceFile(source, { copy, current: undefined, isPackaged: true, force });
    expect(plan('/etc/passwd').path).toBe('/etc/passwd');
    expect(plan(key).path).toBe(copy);
    await plan(key).apply();
    await plan(key).apply();
    const other = write('other.key', 'other');
    expect(() => plan(other)).toThrow('use --force');
    await plan(other, true).apply();
    expect([copy, `${copy}.orig`].map((path) => [readFileSync(path, 'utf8'), statSync(path).mode & 0o777])).toEqual([
      ['other', 0o600],
      [readFileSync(key, 'utf8'), 0o600],
    ]);
  });
});
