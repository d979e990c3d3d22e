/** The private file in which `rosterctl login` saves named contexts. */
import { existsSync, readFileSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { dirname, isAbsolute, join } from 'node:path';
import { replaceFile } from '../../lib/files/replace-file.ts';
import { toErrorMessage } from '../../lib/log/log.ts';
import { CommandError, type Io } from '../context/context.ts';

export const CONTEXTS_MAX = 100;
export const CONTEXT_NAME = /^[A-Za-z0-9][\w.@:-]{0,127}$/;

export interface SavedContext {
  readonly name: string;
  /** URLs, so that the use of TLS does not depend on a later command's flags. */
  readonly endpoints: readonly string[];
  /** The trusted certificates, in PEM format. */
  readonly ca?: string | undefined;
  readonly insecureSkipTlsVerify?: boolean | undefined;
  /** Absolute paths, so that a renewed certificate is picked up. */
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  /** The user that the credential belonged to at login. */
  readonly user?: string | undefined;
  readonly token?: string | undefined;
  /** When the token expires, in ISO 8601 format. */
  readonly expires?: string | undefined;
  /** Whether the token was obtained with a password, and therefore belongs to this context alone. */
  readonly ownsToken?: boolean | undefined;
}

export interface ContextFile {
  readonly current?: string | undefined;
  readonly contexts: readonly SavedContext[];
}

const OPTIONAL_FIELDS: Readonly<Record<Exclude<keyof SavedContext, 'name' | 'endpoints'>, 'string' | 'boolean'>> = {
  ca: 'string',
  insecureSkipTlsVerify: 'boolean',
  cert: 'string',
  key: 'string',
  user: 'string',
  token: 'string',
  expires: 'string',
  ownsToken: 'boolean',
};

/** The XDG specification says to ignore relative paths. */
function findPath({ XDG_CONFIG_HOME, HOME }: Io['env']): string | undefined {
  const base = [XDG_CONFIG_HOME, HOME && join(HOME, '.config')].find((path) => path && isAbsolute(path));
  return base === undefined ? undefined : join(base, 'roster', 'contexts.json');
}

/** Throws a CommandError if there is nowhere to save contexts. */
export function requireContextFilePath(env: Io['env']): string {
  const path = findPath(env);
  if (path === undefined) throw new CommandError('cannot save contexts: set HOME or XDG_CONFIG_HOME');
  return path;
}

/** A damaged file is an error, because ignoring it would send the command to the default endpoint instead. */
export function readContextFile(env: Io['env']): ContextFile {
  const path = findPath(env);
  if (path === undefined || !existsSync(path)) return { contexts: [] };
  let reason = 'the file does not have the expected fields';
  try {
    const file: unknown = JSON.parse(readFileSync(path, 'utf8'));
    if (isContextFile(file)) return file;
  } catch (error) {
    // The parser's message quotes the file, which contains tokens.
    reason = error instanceof SyntaxError ? 'the file is not valid JSON' : toErrorMessage(error);
  }
  const error = new CommandError(`cannot read the contexts in ${path}: ${reason}`);
  error.hint = 'repair or delete the file, or pass --endpoints';
  throw error;
}

/** Rereads the file, so that a login does not undo changes that were made while it waited for a password. */
export async function updateContextFile(env: Io['env'], change: (file: ContextFile) => ContextFile): Promise<void> {
  const path = requireContextFilePath(env);
  const file = change(readContextFile(env));
  try {
    await mkdir(dirname(path), { recursive: true, mode: 0o700 });
    await replaceFile(path, `${JSON.stringify(file, undefined, 2)}\n`);
  } catch (error) {
    throw new CommandError(`cannot save the contexts in ${path}: ${toErrorMessage(error)}`);
  }
}

/** Adds the context or replaces the one with its name. Throws a CommandError if there is no room. */
export function withContext(file: ContextFile, saved: SavedContext): ContextFile {
  const others = file.contexts.filter(({ name }) => name !== saved.name);
  if (others.length >= CONTEXTS_MAX)
    throw new CommandError(`contexts are limited to ${CONTEXTS_MAX}; remove one with rosterctl context delete`);
  return { ...file, contexts: [...others, saved].sort((a, b) => (a.name < b.name ? -1 : 1)) };
}

/** Throws a CommandError if no context has this name. */
export function getContext({ contexts }: ContextFile, name: string): SavedContext {
  const saved = contexts.find((context) => context.name === name);
  if (saved !== undefined) return saved;
  const error = new CommandError(`context ${JSON.stringify(name)} does not exist`);
  error.hint = 'run rosterctl context list, or create it with rosterctl login';
  throw error;
}

function isContextFile(value: unknown): value is ContextFile {
  const { current = '', contexts } = (value ?? {}) as Record<string, unknown>;
  return typeof current === 'string' && Array.isArray(contexts) && contexts.every(isSavedContext);
}

function isSavedContext(value: unknown): boolean {
  const fields = (value ?? {}) as Record<string, unknown>;
  const { name, endpoints } = fields;
  return (
    typeof name === 'string' &&
    CONTEXT_NAME.test(name) &&
    Array.isArray(endpoints) &&
    endpoints.length > 0 &&
    endpoints.every((endpoint) => typeof endpoint === 'string') &&
    Object.entries(OPTIONAL_FIELDS).every(([field, type]) => [type, 'undefined'].includes(typeof fields[field]))
  );
}
