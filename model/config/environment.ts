/** A configuration as environment variables: `db/host` becomes `DB_HOST`, and `hosts/0` becomes `HOSTS_0`. */

/** Its message names keys, and never a value. */
export class EnvironmentError extends Error {
  override name = 'EnvironmentError';
}

/** A null, an empty list and an empty map become the empty string. @throws EnvironmentError */
export function toEnvironment(configuration: object): Map<string, string> {
  const variables = new Map<string, string>();
  const keys = new Map<string, string>();
  const visit = (node: unknown, path: readonly string[]): void => {
    const children = typeof node === 'object' && node !== null ? Object.entries(node) : [];
    for (const [name, child] of children) visit(child, [...path, name]);
    if (children.length > 0 || path.length === 0) return;
    const name = path
      .join('_')
      .replace(/\W/gu, '_')
      .replace(/^(?=\d|$)/, '_')
      .toUpperCase();
    const [key, other] = [JSON.stringify(path.join('/')), keys.get(name)];
    const value = typeof node === 'string' ? node : '';
    if (other !== undefined)
      throw new EnvironmentError(
        `${other} and ${key} both map to the environment variable ${name}; rename one of them`,
      );
    if (value.includes('\0'))
      throw new EnvironmentError(`${key} contains a NUL character, which an environment variable cannot hold`);
    keys.set(name, key);
    variables.set(name, value);
  };
  visit(configuration, []);
  return variables;
}

/** A line that a POSIX shell can source. */
export function formatAssignment(name: string, value: string): string {
  return `${name}=${/^[\w@%+=:,./-]*$/.test(value) ? value : `'${value.replaceAll("'", "'\\''")}'`}`;
}
