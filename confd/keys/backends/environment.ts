/**
 * Backend for environment variables, with confd's names: the variable `DATABASE_HOST` is the key `/database/host`. Two
 * underscores stand for one underscore in the key, which confd cannot express: `MAX__CONNS` is `/max_conns`.
 */
import { readFileSync } from 'node:fs';
import { asBuffer } from '../../../core/util/bytes.ts';
import { valueText } from '../../../lib/text/byte-text.ts';
import { type Backend, PairList, type Reading } from './backend.ts';

/** Returns the key for the name of a variable. */
export function keyOfVariable(name: string): string {
  return `/${name.toLowerCase().replace(/__|_/g, (found) => (found === '_' ? '/' : '_'))}`;
}

/**
 * Returns whether a path in `keys` includes a key of the environment. As in confd, the names of the variables count, by
 * their beginning: `/db_host`, `/DB/HOST` and `/d` include `DB_HOST`, which is `/db/host`.
 */
export function selectsVariable(path: string, key: string): boolean {
  const name = (text: string) => text.replaceAll('/', '_').toUpperCase();
  return name(key).startsWith(name(path));
}

/** Returns the keys of the variables that one of the paths includes. */
export function selectedVariables(environment: NodeJS.ProcessEnv, paths: readonly string[]): string[] {
  const keys = Object.keys(environment).map(keyOfVariable);
  return keys.filter((key) => paths.some((path) => selectsVariable(path, key))).sort();
}

/**
 * Returns the variables as bytes. Node decodes them as UTF-8 and loses invalid bytes; /proc has the original bytes from
 * the start of the process.
 */
function rawVariables(): Map<string, Uint8Array> {
  const found = new Map<string, Uint8Array>();
  let bytes: Buffer;
  try {
    bytes = readFileSync('/proc/self/environ');
  } catch {
    return found;
  }
  for (let at = 0; at < bytes.length; ) {
    const end = bytes.indexOf(0, at);
    const entry = bytes.subarray(at, end < 0 ? undefined : end);
    const equals = entry.indexOf('=');
    if (equals > 0) found.set(entry.toString('utf8', 0, equals), entry.subarray(equals + 1));
    at += entry.length + 1;
  }
  return found;
}

export class EnvironmentBackend implements Backend {
  readonly name = 'the environment';
  readonly #environment: NodeJS.ProcessEnv;

  constructor(environment: NodeJS.ProcessEnv) {
    this.#environment = environment;
  }

  async read(): Promise<Reading> {
    const list = new PairList(this.name);
    let raw: Map<string, Uint8Array> | undefined;
    for (const [name, value] of Object.entries(this.#environment)) {
      if (value === undefined) continue;
      const lossy = value.includes('\ufffd');
      if (lossy) raw ??= rawVariables();
      const bytes = lossy ? raw!.get(name) : undefined;
      const known = bytes !== undefined && asBuffer(bytes).toString('utf8') === value;
      list.set(keyOfVariable(name), known ? valueText(bytes) : value);
    }
    return { whole: true, pairs: list.pairs };
  }

  /** There is nothing to watch: the environment of a running process does not change. */
  follow(): void {}

  async close(): Promise<void> {}
}
