/** A configuration as environment variables: `db/host` becomes `DB_HOST`, and `hosts/0` becomes `HOSTS_0`. */
import { parseKey } from './key-path.ts';
import type { ConfigLayer } from './layers.ts';

/** The message may contain keys, but never values. */
export class EnvironmentError extends Error {
  override name = 'EnvironmentError';
}

/**
 * `configuration` is the result of merging `layers`. If two keys map to the same variable, the later layer wins. Nulls,
 * empty lists and empty maps become the empty string.
 * @throws EnvironmentError
 */
export function toEnvironment(
  configuration: object,
  layers: readonly ConfigLayer[],
  keepsCase = false,
): Map<string, string> {
  const ranks = new Map(
    layers.flatMap(({ values }, rank) =>
      Object.entries(values).map(
        ([key, value]) =>
          [
            parseKey(key, value === '')
              .steps.map(({ name }) => name)
              .join('/'),
            rank,
          ] as const,
      ),
    ),
  );
  const settings = [...listSettings(configuration, [])].map(([key, value]) => ({
    key,
    value,
    rank: ranks.get(key) ?? 0,
  }));
  const chosen = new Map<string, (typeof settings)[number]>();
  for (const setting of settings.sort((a, b) => a.rank - b.rank)) {
    const sanitized = setting.key.replace(/\W/gu, '_').replace(/^(?=\d|$)/, '_');
    const name = keepsCase ? sanitized : sanitized.toUpperCase();
    const [key, other] = [JSON.stringify(setting.key), chosen.get(name)];
    if (other?.rank === setting.rank) {
      throw new EnvironmentError(
        `${JSON.stringify(other.key)} and ${key} both map to the environment variable ${name}; rename one of them`,
      );
    }
    if (setting.value.includes('\0'))
      throw new EnvironmentError(`${key} contains a NUL character, which an environment variable cannot hold`);
    chosen.set(name, setting);
  }
  return new Map(Array.from(chosen, ([name, { value }]) => [name, value]));
}

function* listSettings(node: unknown, path: readonly string[]): Generator<[key: string, value: string], void> {
  const children = typeof node === 'object' && node !== null ? Object.entries(node) : [];
  for (const [name, child] of children) yield* listSettings(child, [...path, name]);
  if (children.length === 0 && path.length > 0) yield [path.join('/'), typeof node === 'string' ? node : ''];
}

/** Formats a line that a POSIX shell can source, and that Docker Compose either reads the same way or rejects. */
export function formatAssignment(name: string, value: string): string {
  if (/^[\w@%+=:,./-]*$/.test(value)) return `${name}=${value}`;
  // Compose does not concatenate quoted parts and has no escape for a backtick.
  if (value.includes("'") && !value.includes('`')) return `${name}="${value.replace(/["$\\]/g, '\\$&')}"`;
  return `${name}='${value.replaceAll("'", "'\\''")}'`;
}
