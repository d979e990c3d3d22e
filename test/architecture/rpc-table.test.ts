import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { rpcs } from '../../core/rpc/table.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
/** Excludes the agent, which health-checks other servers through an RPC with the same path. */
const DIRECTORIES = ['core', 'server', 'cli', 'client', 'ctl', 'confd', 'bench'];

const sources = DIRECTORIES.flatMap((directory) =>
  readdirSync(join(root, directory), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => join(directory, name))
    // The browser client runs without the rest of the package.
    .filter((name) => !name.startsWith('client/browser/')),
);

/** Finds files whose code matches any of `patterns`. Comments are ignored because they may mention an RPC. */
function findMatchingFiles(patterns: readonly RegExp[]): string[] {
  return sources.filter((file) => {
    const code = readFileSync(join(root, file), 'utf8')
      .replace(/\/\*[\s\S]*?\*\//g, '')
      .replace(/\/\/.*$/gm, '');
    return patterns.some((pattern) => pattern.test(code));
  });
}

describe('RPC table', () => {
  it('is the only file that contains RPC paths', () => {
    const services = new Set(Object.values(rpcs).map(({ path }) => path.slice(0, path.lastIndexOf('/') + 1)));
    expect(services.size).toBeGreaterThan(5);
    expect(findMatchingFiles([...services].map((service) => new RegExp(service)))).toEqual(['core/rpc/table.ts']);
  });

  it('is the only file that contains JSON gateway paths', () => {
    // The lookbehind skips rosterctl file paths with the same name.
    const paths = Object.values(rpcs).flatMap(({ http }) => http.map((path) => new RegExp(`(?<![.\\w])${path}\\b`)));
    expect(findMatchingFiles(paths)).toEqual(['core/rpc/table.ts']);
  });
});
