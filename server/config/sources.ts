/**
 * Reads flag values from the command line, environment variables, an environment file, a config file and defaults, with
 * etcd's precedence. Handles legacy, ignored and unsupported names. Defines no flags itself except --config-file and
 * --env-file.
 */

import { UsageError } from '../../core/util/usage-error.ts';
import { decodeText } from '../../lib/files/decode-text.ts';
import { readSmallFileSync } from '../../lib/files/read-file.ts';
import { checkForComment, type Environment, toEnvVarName } from '../../lib/flags/environment.ts';
import {
  type ArgumentKind,
  type FlagTable,
  type FlagValues,
  formatSuggestion,
  getDefaultValues,
  parseValue,
  splitArguments,
} from '../../lib/flags/table.ts';
import { type FileSetting, parseConfigFile } from './config-file.ts';
import { parseEnvironmentFile } from './environment-file.ts';
import type { LegacyFlag } from './legacy-flags.ts';

/** All known flag names, in lookup order. */
export interface FlagNames<Table extends FlagTable> {
  readonly table: Table;
  readonly older: Readonly<Record<string, LegacyFlag>>;
  readonly ignored: FlagTable;
  /** Maps each unsupported flag to a suggested alternative. */
  readonly refused: Readonly<Record<string, string>>;
  /** Environment variables that have no corresponding flag. */
  readonly variables: readonly string[];
}

export interface Sources<Table extends FlagTable> {
  readonly values: FlagValues<Table>;
  /** Maps each flag to a description of its source. Flags left at their default are omitted. */
  readonly origins: ReadonlyMap<string, string>;
  /** Settings that have no effect, as the user spelled them. */
  readonly ignored: readonly string[];
  /** Settings that use a legacy name: `--debug (now --log-level debug)`. */
  readonly older: readonly string[];
  /**
   * The {@link FlagNames.variables} that are set. A config file does not override them, because it has no equivalent
   * keys.
   */
  readonly variables: ReadonlyMap<string, string>;
  /** Settings that may not have the effect that the operator expects. */
  readonly warnings: readonly string[];
}

/** An unparsed flag value. */
interface Setting {
  readonly name: string;
  readonly text: string;
  /** The setting's source, for error messages: `flag --name`. */
  readonly source: string;
  /** The name as the user spelled it: `--name` or `ETCD_NAME`. */
  readonly written: string;
}

const CONFIG_FILE = 'config-file';
const ENV_FILE = 'env-file';
const FILE_FLAGS: Readonly<Record<string, ArgumentKind>> = {
  [CONFIG_FILE]: { help: 'a file' },
  [ENV_FILE]: { help: 'a file' },
};

/** Throws UsageError. */
export function readSources<Table extends FlagTable>(
  names: FlagNames<Table>,
  args: readonly string[],
  environment: Environment,
): Sources<Table> {
  return new FlagReader(names).read(args, environment);
}

class FlagReader<Table extends FlagTable> {
  readonly #names: FlagNames<Table>;
  readonly #values: Record<string, unknown>;
  readonly #origins = new Map<string, string>();
  readonly #ignoredFlags: string[] = [];
  readonly #legacyFlags: string[] = [];
  readonly #warnings: string[] = [];
  readonly #variables = new Map<string, string>();

  constructor(names: FlagNames<Table>) {
    this.#names = names;
    this.#values = getDefaultValues(names.table);
  }

  read(args: readonly string[], environment: Environment): Sources<Table> {
    const parsedArgs = splitArguments(args, (name) => this.#requireArgumentKind(name));
    const last = (name: string) => parsedArgs.findLast((argument) => argument.name === name)?.text ?? '';
    const configFile = last(CONFIG_FILE) || (environment[toEnvVarName(CONFIG_FILE)] ?? '');
    const envFile = last(ENV_FILE);
    const settings = parsedArgs
      .filter(({ name }) => !Object.hasOwn(FILE_FLAGS, name))
      .map(({ name, text }) => ({ name, text, source: `flag --${name}`, written: `--${name}` }));
    this.#collectVariables((name) => environment[name]);
    const fromFile = envFile === '' ? [] : this.#readEnvironmentFile(envFile, environment);
    const variables = [...fromFile, ...this.#readEnvironment(environment)];
    this.#warnings.push(...variables.flatMap(({ written, text }) => checkForComment(written, text)));
    if (configFile === '') for (const setting of [...variables, ...settings]) this.#set(setting);
    else {
      for (const setting of this.#readConfigFile(configFile)) this.#set(setting);
      this.#warnAboutOverriddenSettings(configFile, [...settings, ...variables]);
    }
    return {
      values: this.#values as FlagValues<Table>,
      origins: this.#origins,
      ignored: [...new Set(this.#ignoredFlags)],
      older: [...new Set(this.#legacyFlags)],
      variables: this.#variables,
      warnings: this.#warnings,
    };
  }

  #set({ name, text, source, written }: Setting): void {
    const { table, older: olderNames, ignored, refused } = this.#names;
    if (Object.hasOwn(table, name)) {
      this.#values[name] = parseValue(table[name]!, text, source);
      this.#origins.set(name, source);
      return;
    }
    const older = Object.hasOwn(olderNames, name) ? olderNames[name] : undefined;
    if (older !== undefined) {
      this.#legacyFlags.push(`${written} (now ${older.now})`);
      for (const [currentName, translated] of translateLegacyFlag(older, text, source)) {
        this.#set({ name: currentName, text: translated, source, written });
      }
    } else if (Object.hasOwn(ignored, name)) {
      parseValue(ignored[name]!, text, source);
      this.#ignoredFlags.push(written);
    } else if (text !== '')
      throw new UsageError(`${source} is not supported: ${refused[name] ?? `there is no --${name}`}`);
  }

  #findKind(name: string): (ArgumentKind & { readonly duration?: boolean }) | undefined {
    const { table, older, ignored, refused } = this.#names;
    for (const group of [table, older, ignored]) if (Object.hasOwn(group, name)) return group[name];
    return Object.hasOwn(refused, name) ? { help: '' } : undefined;
  }

  #requireArgumentKind(name: string): ArgumentKind {
    const kind = Object.hasOwn(FILE_FLAGS, name) ? FILE_FLAGS[name] : this.#findKind(name);
    if (kind === undefined)
      throw new UsageError(`unknown flag --${name}${formatSuggestion(name, this.#listSuggestions())}`);
    return kind;
  }

  /** Current names come last so that they override legacy names. */
  #listAllNames(): string[] {
    const { table, older, ignored, refused } = this.#names;
    return [...Object.keys(refused), ...Object.keys(ignored), ...Object.keys(older), ...Object.keys(table)];
  }

  #listSuggestions(): string[] {
    return [...Object.keys(this.#names.table), ...Object.keys(FILE_FLAGS), ...Object.keys(this.#names.ignored)];
  }

  /** Empty variables count as unset (etcd: flags.SetFlagsFromEnv). */
  #readEnvironment(environment: Environment): Setting[] {
    const settings: Setting[] = [];
    for (const name of new Set(this.#listAllNames())) {
      const variable = toEnvVarName(name);
      const text = environment[variable];
      if (text === undefined || text === '') continue;
      settings.push({ name, text, source: `environment variable ${variable}`, written: variable });
    }
    this.#warnAboutUnknownVariables(Object.keys(environment), () => 'environment variable');
    return settings;
  }

  /** The process environment overrides the file. */
  #readEnvironmentFile(path: string, environment: Environment): Setting[] {
    const variables = new Map(parseEnvironmentFile(readText(path, ENV_FILE), path).map((entry) => [entry.name, entry]));
    this.#collectVariables((name) => variables.get(name)?.value);
    const settings: Setting[] = [];
    for (const name of new Set(this.#listAllNames())) {
      const variable = toEnvVarName(name);
      const found = variables.get(variable);
      if (found === undefined || found.value === '' || (environment[variable] ?? '') !== '') continue;
      settings.push({ name, text: found.value, source: `${variable} (${path}:${found.line})`, written: variable });
    }
    this.#warnAboutUnknownVariables(variables.keys(), (variable) => `${path}:${variables.get(variable)!.line}:`);
    return settings;
  }

  /** The first source takes precedence. */
  #collectVariables(lookUp: (name: string) => string | undefined): void {
    for (const name of this.#names.variables) {
      const value = lookUp(name);
      if (value !== undefined && value !== '' && !this.#variables.has(name)) this.#variables.set(name, value);
    }
  }

  #warnAboutUnknownVariables(variables: Iterable<string>, where: (variable: string) => string): void {
    const known = new Set([...this.#listAllNames(), ...Object.keys(FILE_FLAGS)].map((name) => toEnvVarName(name)));
    for (const variable of this.#names.variables) known.add(variable);
    for (const variable of variables) {
      if (!variable.startsWith('ETCD_') || known.has(variable)) continue;
      const names = this.#listSuggestions().map((name) => toEnvVarName(name));
      this.#warnings.push(`unrecognized ${where(variable)} ${variable}${formatSuggestion(variable, names, '')}`);
    }
  }

  #readConfigFile(path: string): Setting[] {
    const known = { names: this.#listAllNames(), kind: (name: string) => this.#findKind(name) };
    const settings = parseConfigFile(readText(path, CONFIG_FILE), path, known);
    return settings.map((setting: FileSetting) => ({ ...setting, written: setting.name }));
  }

  /** As in etcd, a config file replaces all other sources. */
  #warnAboutOverriddenSettings(path: string, overridden: readonly Setting[]): void {
    if (overridden.length === 0) return;
    const written = [...new Set(overridden.map((setting) => setting.written))].join(', ');
    this.#warnings.push(`the config file ${path} overrides all flags and environment variables; ignoring ${written}`);
  }
}

function translateLegacyFlag(older: LegacyFlag, text: string, source: string): ReturnType<LegacyFlag['translate']> {
  const flag = { initial: [] as ReturnType<LegacyFlag['translate']>, help: older.help, parse: older.translate };
  return parseValue(flag, text, source);
}

function readText(path: string, flag: string): string {
  let bytes: Uint8Array;
  try {
    bytes = readSmallFileSync(path);
  } catch (error) {
    throw new UsageError(`--${flag}: ${(error as Error).message}`);
  }
  try {
    return decodeText(bytes);
  } catch (error) {
    throw new UsageError(`${path}: ${(error as Error).message}`);
  }
}
