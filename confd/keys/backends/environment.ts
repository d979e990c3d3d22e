/**
 * Backend for environment variables, using confd's naming: `DATABASE_HOST` maps to the key `/database/host`. A double
 * underscore maps to a literal underscore, which confd cannot express: `MAX__CONNS` maps to `/max_conns`.
 */
import { REPLACEMENT_CHARACTER, readEnvBytes } from '../../../lib/cli/raw-process.ts';
import { decodeValue } from '../../../lib/text/byte-text.ts';
import { type KeyBackend, KeyValueCollector, type ReadResult } from './backend.ts';

/** Converts an environment variable name to a key. */
export function variableNameToKey(name: string): string {
  return `/${name.toLowerCase().replace(/__|_/g, (found) => (found === '_' ? '/' : '_'))}`;
}

/**
 * Returns whether a path from `keys` selects an environment key. As in confd, paths match variable names by prefix:
 * `/db_host`, `/DB/HOST` and `/d` all select `DB_HOST`, whose key is `/db/host`.
 */
export function selectsVariable(path: string, key: string): boolean {
  const toVariableName = (text: string) => text.replaceAll('/', '_').toUpperCase();
  return toVariableName(key).startsWith(toVariableName(path));
}

/** Returns the keys of the environment variables that any of the paths selects. */
export function listSelectedVariables(environment: NodeJS.ProcessEnv, paths: readonly string[]): string[] {
  const keys = Object.keys(environment).map(variableNameToKey);
  return keys.filter((key) => paths.some((path) => selectsVariable(path, key))).sort();
}

export class EnvironmentBackend implements KeyBackend {
  readonly name = 'the environment';
  readonly #environment: NodeJS.ProcessEnv;

  constructor(environment: NodeJS.ProcessEnv) {
    this.#environment = environment;
  }

  async read(): Promise<ReadResult> {
    const list = new KeyValueCollector(this.name);
    for (const [name, value] of Object.entries(this.#environment)) {
      if (value === undefined) continue;
      const bytes = value.includes(REPLACEMENT_CHARACTER) ? readEnvBytes(name, value) : undefined;
      list.set(variableNameToKey(name), bytes === undefined ? value : decodeValue(bytes));
    }
    return { whole: true, pairs: list.pairs };
  }

  /** There is nothing to watch: the environment of a running process does not change. */
  watch(): void {}

  async close(): Promise<void> {}
}
