import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Prng } from '../../../../core/util/prng.ts';
import { LmdbBackend } from '../../../../server/storage/disk/lmdb-backend.ts';
import { byTier } from '../../../support/tier.ts';

/**
 * A child process commits successive generations of rows and is killed at a random time. The database must then contain
 * exactly one complete generation.
 */

const root = fileURLToPath(new URL('../../../..', import.meta.url));
const SLOTS = 300;

/**
 * Arguments: the directory and the number of additional rows to write in every other generation. Prints the generation
 * of each completed commit.
 */
const CHILD_SCRIPT = `
import { LmdbBackend } from './out/server/storage/disk/lmdb-backend.js';
const backend = new LmdbBackend({ directory: process.argv[2] });
const extra = Number(process.argv[3]);
let generation = Number(backend.get('meta', 'generation')?.toString() ?? 0);
function next() {
  const mine = ++generation;
  const value = Buffer.alloc(40 + (mine % 7) * 100, String(mine % 10));
  value.writeUInt32BE(mine, 0);
  for (let i = 0; i < ${SLOTS}; i++) {
    if ((i + mine) % 5 === 0) backend.delete('key', 'slot' + i);
    else backend.put('key', 'slot' + i, value);
  }
  for (let i = 0; i < (mine % 2) * extra; i++) backend.put('lease', 'row' + i, value);
  backend.put('meta', 'generation', Buffer.from(String(mine)));
  backend.commit((error) => {
    process.stdout.write((error === undefined ? mine : 'error: ' + error.message) + '\\n');
    if (error === undefined) setImmediate(next);
    else backend.commit((again) => {
      process.stdout.write('again: ' + (again?.message ?? 'no error') + '\\n', () => process.exit(3));
    });
  });
}
next();
next();
`;

let buildDir: string;
let directory: string;

beforeAll(() => {
  buildDir = mkdtempSync(join(tmpdir(), 'roster-lmdb-kill-'));
  const config = {
    extends: join(root, 'tsconfig.build.json'),
    compilerOptions: {
      rootDir: root,
      outDir: join(buildDir, 'out'),
      // `npm run check` covers the types.
      noCheck: true,
      incremental: false,
      tsBuildInfoFile: null,
      typeRoots: [join(root, 'node_modules/@types')],
    },
    include: [join(root, 'server/storage/disk/lmdb-backend.ts')],
  };
  writeFileSync(join(buildDir, 'tsconfig.json'), JSON.stringify(config));
  writeFileSync(join(buildDir, 'package.json'), '{"type":"module"}');
  writeFileSync(join(buildDir, 'child.js'), CHILD_SCRIPT);
  symlinkSync(join(root, 'node_modules'), join(buildDir, 'node_modules'));
  execFileSync(process.execPath, [join(root, 'node_modules/typescript/bin/tsc'), '-p', buildDir], { stdio: 'inherit' });
});
afterAll(() => rmSync(buildDir, { recursive: true }));
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'roster-lmdb-'));
});
afterEach(() => rmSync(directory, { recursive: true }));

function collectLines(child: ChildProcess): string[] {
  const seen: string[] = [];
  createInterface({ input: child.stdout! }).on('line', (line) => seen.push(line));
  return seen;
}

function waitForExit(child: ChildProcess): Promise<number | null> {
  return new Promise((resolve) => child.on('close', (code) => resolve(code)));
}

/** Verifies that all rows belong to the same generation and returns that generation. */
async function verifyGeneration(extra: number): Promise<number> {
  const backend = new LmdbBackend({ directory });
  const generation = Number(Buffer.from(backend.get('meta', 'generation') ?? '0').toString());
  let slots = 0;
  backend.scan('key', '', undefined, (key, value) => {
    slots++;
    expect({ key, readUInt32BE0: Buffer.from(value).readUInt32BE(0), valueCount: value.length }).toEqual({
      key,
      readUInt32BE0: generation,
      valueCount: 40 + (generation % 7) * 100,
    });
    expect((Number(key.slice(4)) + generation) % 5).not.toBe(0);
    return true;
  });
  expect(slots).toBe(generation === 0 ? 0 : (SLOTS * 4) / 5);
  let rows = 0;
  const lastOddGeneration = generation % 2 === 1 ? generation : generation - 1;
  backend.scan('lease', '', undefined, (_key, value) => {
    rows++;
    if (Buffer.from(value).readUInt32BE(0) !== lastOddGeneration) expect.fail('a row of another generation');
    return true;
  });
  expect(rows).toBe(generation === 0 ? 0 : extra);
  await new Promise<void>((resolve) => backend.close(() => resolve()));
  return generation;
}

describe('LmdbBackend after SIGKILL or a full disk', () => {
  // With 5,000 additional rows, commits use the sliced transaction. With only 300 rows, they use the write thread.
  it.each([0, 5000])(
    'keeps one complete generation, no older than the last acknowledged one (%i additional rows)',
    async (extra) => {
      const prng = new Prng(extra + 1);
      let previous = 0;
      for (let round = 0; round < byTier({ ci: 4, soak: 50 }); round++) {
        const child = spawn(process.execPath, ['child.js', directory, String(extra)], { cwd: buildDir });
        const seen = collectLines(child);
        const exited = waitForExit(child);
        const commitsBeforeKill = prng.int(6);
        while (seen.length < commitsBeforeKill) await new Promise((resolve) => setTimeout(resolve, 1));
        await new Promise((resolve) => setTimeout(resolve, 20 + prng.int(40)));
        child.kill('SIGKILL');
        await exited;
        const recovered = await verifyGeneration(extra);
        expect(recovered).toBeGreaterThanOrEqual(Number(seen.at(-1) ?? previous));
        previous = recovered;
      }
      expect(previous).toBeGreaterThan(0);
    },
  );

  it.each([0, 5000])(
    'keeps reporting a full disk and preserves the last committed generation (%i additional rows)',
    async (extra) => {
      // Simulate a full disk with a file size limit, in 1,024-byte blocks.
      const limited = `ulimit -f ${extra === 0 ? 700 : 4500}; exec "$@"`;
      const child = spawn('bash', ['-c', limited, 'bash', process.execPath, 'child.js', directory, String(extra)], {
        cwd: buildDir,
        stdio: ['ignore', 'pipe', 'ignore'],
      });
      const seen = collectLines(child);
      expect(await waitForExit(child)).toBe(3);
      const acknowledged = seen.filter((line) => /^\d+$/.test(line));
      const errorLines = seen.slice(acknowledged.length);
      expect(errorLines[0]).toMatch(/^error: cannot write to the store: ./);
      expect(errorLines.at(-1)).toMatch(/^again: /);
      expect(new Set(errorLines.map((line) => line.replace(/^\w+: /, ''))).size).toBe(1);
      expect(await verifyGeneration(extra)).toBe(Number(acknowledged.at(-1) ?? 0));
    },
  );
});
