/** The certificate settings of `roster init renderer`. */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { readSecretKeys } from '../../client/secrets/key-file.ts';
import { HTTPS_FLAGS, readHttpsSettings } from '../../confd/proxies/https-flags.ts';
import { LETS_ENCRYPT_STAGING } from '../../confd/routes/certificates/settings.ts';
import { checkHook } from '../../lib/acme/dns-hook.ts';
import { checkMacKey } from '../../lib/acme/external-account.ts';
import { type Environment, toEnvVarName } from '../../lib/flags/environment.ts';
import { type FlagTable, mergeLayers, type ParsedFlags, readEnvironmentLayer } from '../../lib/flags/table.ts';
import { literal } from '../../lib/flags/values.ts';
import { parseToml } from '../../lib/formats/toml.ts';
import { checkPem } from '../../lib/tls/pem.ts';
import { readAndParseFile, setupError } from '../../server/programs/setup/files.ts';
import type { serviceFlags } from '../../server/programs/setup/services.ts';
import type { SettingsFile } from '../../server/programs/setup/settings-file.ts';
import { isVisible, planServiceFile, type ServiceFile } from './service-file.ts';

const KEY_COPY = '/etc/roster/renderer.key';
const CA_COPY = '/etc/roster/renderer-acme-ca.pem';
const EAB_KEY_COPY = '/etc/roster/renderer-acme-eab.key';

export const httpsFlags = {
  ...HTTPS_FLAGS,
  'secret-key-file': {
    ...literal(
      '',
      `file with the keys that encrypt certificates and secrets; copied to ${KEY_COPY} if the service cannot read it`,
    ),
    takes: 'FILE',
  },
} as const satisfies FlagTable;

type Name = keyof typeof httpsFlags;
type Flags = ParsedFlags<typeof httpsFlags & typeof serviceFlags>;

const NAMES = Object.keys(httpsFlags) as Name[];
const toVariable = (name: Name): string => toEnvVarName(name, 'CONFD');

/**
 * Adds the settings to `file`, without saving it, if they are valid together with the earlier ones. Returns a function
 * that makes the other changes and returns the lines to print.
 */
export async function planHttps(file: SettingsFile, confDir: string, flags: Flags): Promise<() => Promise<string[]>> {
  const { values, given } = flags;
  const names = NAMES.filter((name) => given.has(name));
  if (names.length === 0) return async () => [];
  // The renderer rejects the other ACME variables without an address.
  const removed = given.has('acme-email') && values['acme-email'] === '' ? NAMES.filter(isAcmeFlag) : [];
  const changes: Record<string, string | undefined> = Object.fromEntries([
    ...removed.map((name) => [toVariable(name), undefined]),
    ...names.map((name) => [toVariable(name), String(values[name]) || undefined]),
  ]);
  const tomlKeyFile = readKeyFileSetting(file.variables.CONFD_CONFIG_FILE ?? join(confDir, 'confd.toml'));
  const merged = readVariables({ ...file.variables, ...changes }, names);
  const keyFile = merged.values['secret-key-file'] || (tomlKeyFile ?? '');
  const { acme, needsStore } = readHttpsSettings({ ...merged.values, 'secret-key-file': keyFile }, merged.given);
  if (needsStore || values['secret-key-file'] !== '') await checkKeyFile(keyFile, needsStore);
  if (values['acme-ca-file'] !== '') readAndParseFile(values['acme-ca-file'], (ca) => checkPem({ ca }));
  const keyProblem = values['acme-eab-key-file'] && checkMacKey(values['acme-eab-key-file']);
  if (keyProblem) throw setupError(`--acme-eab-key-file: ${keyProblem}`);
  if (values['acme-dns-hook'] !== '')
    changes.CONFD_ACME_DNS_HOOK = locateHook(values['acme-dns-hook'], values.output === '');

  const planFile = (
    name: 'secret-key-file' | 'acme-ca-file' | 'acme-eab-key-file',
    copy: string,
    current?: string,
  ): ServiceFile[] => {
    if (values[name] === '') return [];
    const planned = planServiceFile(values[name], {
      copy,
      current,
      isPackaged: values.output === '',
      force: values.force,
    });
    changes[toVariable(name)] = planned.path;
    return [planned];
  };
  const files = [
    ...planFile('secret-key-file', KEY_COPY, file.variables.CONFD_SECRET_KEY_FILE ?? tomlKeyFile),
    ...planFile('acme-ca-file', CA_COPY, file.variables.CONFD_ACME_CA_FILE),
    ...planFile('acme-eab-key-file', EAB_KEY_COPY, file.variables.CONFD_ACME_EAB_KEY_FILE),
  ];
  const newKeyFile = changes.CONFD_SECRET_KEY_FILE;
  const overridesToml = newKeyFile !== undefined && file.variables.CONFD_SECRET_KEY_FILE === undefined;
  if (overridesToml && ![undefined, newKeyFile].includes(tomlKeyFile) && !values.force)
    throw setupError(`the renderer already uses the key file ${tomlKeyFile}; use --force to replace it`);
  // Staging is only a trial, and --force would also reset the proxy's settings.
  if (given.has('acme-directory') && ['staging', LETS_ENCRYPT_STAGING].includes(file.variables.CONFD_ACME_DIRECTORY!))
    file.set({ CONFD_ACME_DIRECTORY: changes.CONFD_ACME_DIRECTORY }, { force: true });
  file.set(changes, values);

  return async () => {
    const lines: string[] = [];
    for (const each of files) lines.push(...(await each.apply()));
    if (acme?.directory === LETS_ENCRYPT_STAGING)
      lines.push("note: browsers do not trust the staging CA; for Let's Encrypt, run again with --acme-directory ''");
    return lines;
  };
}

const isAcmeFlag = (name: Name): boolean => name.startsWith('acme-');

/** Reads the variables as the renderer will. Errors name the flag for those in `flagNames`. */
function readVariables(variables: Environment, flagNames: readonly Name[]): ParsedFlags<typeof httpsFlags> {
  const { values, given } = mergeLayers(httpsFlags, [readEnvironmentLayer(httpsFlags, variables, 'CONFD')]);
  const sources = flagNames.filter((name) => given.has(name)).map((name) => [name, `--${name}`] as const);
  return { values, given: new Map([...given, ...sources]) };
}

function readKeyFileSetting(tomlPath: string): string | undefined {
  const path = existsSync(tomlPath) ? readAndParseFile(tomlPath, parseToml).secret_key_file : undefined;
  // The service runs in the root directory.
  return typeof path === 'string' && path !== '' ? resolve('/', path) : undefined;
}

/** A hook is not copied, because it may need the files around it. */
function locateHook(source: string, isPackaged: boolean): string {
  const path = resolve(source);
  const problem = checkHook(path);
  if (problem !== undefined) throw setupError(`--acme-dns-hook: ${problem}`);
  if (isPackaged && !isVisible(path))
    throw setupError(`--acme-dns-hook: the service cannot see ${path}; move it to a directory such as /usr/local/bin`);
  return path;
}

async function checkKeyFile(path: string, encrypts: boolean): Promise<void> {
  const { names } = await readSecretKeys(path);
  if (encrypts && names.length === 0)
    throw setupError(`${path} has no encryption key; add one with "rosterctl config encrypt --new-key NAME"`);
}
