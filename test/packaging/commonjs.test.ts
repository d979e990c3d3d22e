import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';

const PACKAGE_ROOT = fileURLToPath(new URL('../..', import.meta.url));
const { exports } = JSON.parse(readFileSync(join(PACKAGE_ROOT, 'package.json'), 'utf8'));
/** Resolves the entry point for tools, such as Jest, that support neither `module-sync` nor `require` of ES modules. */
const resolveCommonJsEntry = (entry: string): string => join(PACKAGE_ROOT, exports[entry].require.default);

it('CommonJS-only tools can load the client and the embedded store', async () => {
  const require = createRequire(import.meta.url);
  const { connect, RosterError } = require(resolveCommonJsEntry('.')) as typeof import('../../client/index.ts');
  const { startNode } = require(
    resolveCommonJsEntry('./embedded'),
  ) as typeof import('../../server/programs/embedded/embedded.ts');
  const node = await startNode();
  const client = connect(node.endpoint);
  try {
    await client.put('a', '1');
    expect(await client.get('a')).toBe('1');
    // The resolver is loaded lazily, which must work without `import()`.
    (await client.resolve('web')).close();
    await expect(client.put('a', '2', { ifRevision: 0 })).rejects.toBeInstanceOf(RosterError);
  } finally {
    client.close();
    await node.stop();
  }
});

it('require and import return the same classes in Node.js', () => {
  const script = `const { RosterError } = require('rosterd');
    import('rosterd').then((module) => console.log(module.RosterError === RosterError));`;
  const { stdout, stderr } = spawnSync(process.execPath, ['-e', script], { cwd: PACKAGE_ROOT, encoding: 'utf8' });
  expect({ stdout, stderr: stderr.replace(/.*(?:ExperimentalWarning|trace-warnings).*\n/g, '') }).toEqual({
    stdout: 'true\n',
    stderr: '',
  });
});
