/**
 * Backend for environment variables, with confd's names: the variable `DATABASE_HOST` is the key `/database/host`. Two
 * underscores stand for one underscore in the key, which confd cannot express: `MAX__CONNS` is `/max_conns`.
 */
import { REPLACEMENT, variableBytes } from '../../../lib/host/raw-process.ts';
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

export class EnvironmentBackend implements Backend {
  readonly name = 'the environment';
  readonly #environment: NodeJS.ProcessEnv;

  constructor(environment: NodeJS.ProcessEnv) {
    this.#environment = environment;
  }

  async read(): Promise<Reading> {
    const list = new PairList(this.name);
    for (const [name, value] of Object.entries(this.#environment)) {
      if (value === undefined) continue;
      const bytes = value.includes(REPLACEMENT) ? variableBytes(name, value) : undefined;
      list.set(keyOfVariable(name), bytes === undefined ? value : valueText(bytes));
    }
    return { whole: true, pairs: list.pairs };
  }

  /** There is nothing to watch: the environment of a running process does not change. */
  follow(): void {}

  async close(): Promise<void> {}
}
