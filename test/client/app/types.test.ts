import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';

const PACKAGE_DIR = fileURLToPath(new URL('../../..', import.meta.url));

const PROGRAM = `
import { acquireLock, byteStringToUtf8, Client } from 'rosterd';

const client = new Client({ endpoints: ['127.0.0.1:2379'] });
const { lost, release } = await acquireLock(client, 'a');
for await (const item of client.watch('/a', { prefix: true, signal: lost })) {
  if (item.kind === 'events') for (const { kv } of item.events) byteStringToUtf8(kv.key) satisfies string;
}
await release();
`;

it.each([
  ['nodenext', 'nodenext'],
  ['esnext', 'bundler'],
])('a strict TypeScript program compiles against the package: %s, %s', (module, resolution) => {
  const directory = mkdtempSync(join(tmpdir(), 'roster-types-'));
  try {
    mkdirSync(join(directory, 'node_modules'));
    symlinkSync(PACKAGE_DIR, join(directory, 'node_modules', 'rosterd'));
    symlinkSync(join(PACKAGE_DIR, 'node_modules', '@types'), join(directory, 'node_modules', '@types'));
    writeFileSync(join(directory, 'program.mts'), PROGRAM);
    const flags = ['--noEmit', '--strict', '--target', 'es2022', '--module', module, '--moduleResolution', resolution];
    const compiler = join(PACKAGE_DIR, 'node_modules', '.bin', 'tsc');
    const { stdout, status } = spawnSync(compiler, [...flags, 'program.mts'], { cwd: directory, encoding: 'utf8' });
    expect({ status, stdout }).toEqual({ status: 0, stdout: '' });
  } finally {
    rmSync(directory, { recursive: true });
  }
});

it('compilers without support for "exports" find the same types', () => {
  const { exports, main, types } = JSON.parse(readFileSync(join(PACKAGE_DIR, 'package.json'), 'utf8'));
  expect(exports['.']).toMatchObject({ types: `./${types}`, default: `./${main}` });
});
