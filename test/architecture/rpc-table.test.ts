import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { rpcs } from '../../core/rpc/table.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
/** The registrator checks the health of other servers, whose RPC has the same path. */
const FOLDERS = ['core', 'server', 'client', 'ctl', 'confd', 'bench'];

const sources = FOLDERS.flatMap((folder) =>
  readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => join(folder, name))
    // It runs in web pages, without the rest of the package.
    .filter((name) => !name.startsWith('client/browser/')),
);

/** The files with one of `names` in their code. Comments may name an RPC. */
function filesWith(names: readonly RegExp[]): string[] {
  return sources.filter((file) => {
    const code = readFileSync(join(root, file), 'utf8')
      .replace(/\/\*[\s\S]*?\*\//g, '')
      .replace(/\/\/.*$/gm, '');
    return names.some((name) => name.test(code));
  });
}

describe('the table of RPCs', () => {
  it('is the only place that knows the path of an RPC', () => {
    const services = new Set(Object.values(rpcs).map(({ path }) => path.slice(0, path.lastIndexOf('/') + 1)));
    expect(services.size).toBeGreaterThan(5);
    expect(filesWith([...services].map((service) => new RegExp(service)))).toEqual(['core/rpc/table.ts']);
  });

  it('is the only place that knows the paths of the JSON gateway', () => {
    // A file of rosterctl may have the same name.
    const paths = Object.values(rpcs).flatMap(({ http }) => http.map((path) => new RegExp(`(?<![.\\w])${path}\\b`)));
    expect(filesWith(paths)).toEqual(['core/rpc/table.ts']);
  });
});
