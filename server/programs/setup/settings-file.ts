/** A service's environment file. Updates keep the operator's comments and unrelated settings. */
import { existsSync } from 'node:fs';
import type { Environment } from '../../../lib/flags/environment.ts';
import { parseEnvironmentFile, updateEnvironmentFile } from '../../config/environment-file.ts';
import { readAndParseFile, setupError, writePrivateFile } from './files.ts';

const TLS_FILE =
  /^(?:ETCD_(?:PEER_)?(?:CERT|KEY|TRUSTED_CA)_FILE|ETCDCTL_(?:CACERT|CERT|KEY)|CONFD_CLIENT_(?:CA_KEYS|CERT|KEY))$/;

export class SettingsFile {
  readonly path: string;
  #content: string;

  constructor(path: string) {
    this.path = path;
    this.#content = existsSync(path) ? readAndParseFile(path, String) : '';
  }

  /** Includes unsaved changes. Empty variables count as unset. */
  get variables(): Environment {
    const variables = parseEnvironmentFile(this.#content, this.path);
    return Object.fromEntries(variables.map(({ name, value }) => [name, value || undefined]));
  }

  /** Without `force`, throws a RosterError if a variable already has a different value. */
  set(changes: Environment, { force }: { force: boolean }): void {
    const current = this.variables;
    const changed = Object.entries(changes).filter(([name, value]) => current[name] !== value);
    const conflicts = changed.filter(([name]) => current[name] !== undefined).map(([name]) => `\n  ${name}`);
    if (conflicts.length > 0 && !force) {
      throw setupError(`${this.path} has conflicting settings; use --force to replace:${conflicts.join('')}`);
    }
    this.#content = updateEnvironmentFile(this.#content, this.path, Object.fromEntries(changed));
  }

  /** Called when --tls is not set. Throws if the file uses TLS, because not even --force may turn TLS off. */
  rejectTlsRemoval(): void {
    const { variables } = this;
    const names = Object.keys(variables).filter((name) => TLS_FILE.test(name) && variables[name] !== undefined);
    if (names.length === 0) return;
    throw setupError(`${this.path} uses TLS; set --tls, or first remove:\n  ${names.join('\n  ')}`);
  }

  setDefault(name: string, value: string): void {
    this.set({ [name]: this.variables[name] ?? value }, { force: false });
  }

  save(): Promise<void> {
    return writePrivateFile(this.path, this.#content);
  }
}
