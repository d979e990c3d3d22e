import { spawn, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { findDownload, NPM_OFFLINE_ENV } from '../support/offline.ts';
import { installOffline, packArchive } from './archive.ts';
import { findMissingDocumentation } from './documentation.ts';

const MODULES = fileURLToPath(new URL('../../node_modules', import.meta.url));
const MEGABYTE = 1e6;

const SCRIPT = `
const client = new Client({ endpoints: ['127.0.0.1:1'], dialTimeoutMs: 1 });
client.get('/a').catch((error) => console.log(error instanceof RosterError)).finally(() => client.close());
`;
const TYPESCRIPT_SOURCE = `import { Client, type ClientOptions, type KeyValue, RosterError } from 'rosterd';

export async function read(options: ClientOptions): Promise<number> {
  const client: Client = new Client(options);
  const found: KeyValue | undefined = await client.get('/a').catch((error: unknown) => {
    throw error instanceof RosterError ? new Error(error.code) : error;
  });
  return found?.mod_revision ?? 0;
}
`;

describe.skipIf(findDownload('npm') === undefined)('npm tarball installed in an empty directory', () => {
  let directory = '';
  let project = '';
  let archive = '';
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'roster-project-'));
    project = join(directory, 'project');
    mkdirSync(project);
    archive = await packArchive(directory);
    await installOffline(project, archive);
  });
  afterAll(() => rmSync(directory, { recursive: true, force: true }));

  it('installs none of the packages that the build bundles', () => {
    const modules = join(project, 'node_modules');
    const files = readdirSync(modules, { recursive: true, encoding: 'utf8' }).map((name) => join(modules, name));
    const bytes = files.reduce((sum, file) => sum + (statSync(file).isFile() ? statSync(file).size : 0), 0);
    const { packages } = JSON.parse(readFileSync(join(modules, '.package-lock.json'), 'utf8'));
    const size = { packages: Object.keys(packages).length, megabytes: Math.round(bytes / MEGABYTE) };
    process.stdout.write(`installed: ${JSON.stringify(size)}\n`);
    const { devDependencies } = JSON.parse(readFileSync(join(MODULES, '../package.json'), 'utf8'));
    expect(packages).toHaveProperty(['node_modules/lmdb']);
    expect(Object.keys(devDependencies).filter((name) => `node_modules/${name}` in packages)).toEqual([]);
  });

  it('includes the manual, its schemas and the security policy', () => {
    expect(findMissingDocumentation(join(project, 'node_modules/rosterd'))).toEqual([]);
  });

  it('includes the SBOM', () => {
    const path = 'dist/roster.cdx.json';
    expect(readFileSync(join(project, 'node_modules/rosterd', path), 'utf8')).toBe(readFileSync(path, 'utf8'));
  });

  it('runs `npx roster dev` until Ctrl-C', async () => {
    // A terminal sends the signal to the whole process group.
    const child = spawn('npx', ['roster', 'dev'], {
      cwd: project,
      env: { ...process.env, ...NPM_OFFLINE_ENV },
      detached: true,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const exited = new Promise((resolve) => child.once('exit', resolve));
    let output = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      output += text;
    });
    try {
      await expect.poll(() => output, { timeout: 60_000 }).toMatch(/server 127\.0\.0\.1:\d+ .*; # web-2/);
    } finally {
      process.kill(-child.pid!, 'SIGINT');
      await exited;
    }
  });

  it.each([
    ['program.mjs', "import { Client, RosterError } from 'rosterd';"],
    ['program.cjs', "const { Client, RosterError } = require('rosterd');"],
  ])('can be loaded from %s', (name, importLine) => {
    writeFileSync(join(project, name), importLine + SCRIPT);
    const { stdout, stderr } = spawnSync(process.execPath, [name], { cwd: project, encoding: 'utf8' });
    expect({ stdout, stderr }).toEqual({ stdout: 'true\n', stderr: '' });
  });

  describe('in a TypeScript project', () => {
    it.each([
      ['nodenext', 'nodenext'],
      ['node20', 'node16'],
      ['node18', 'node16'],
      ['node16', 'node16'],
      ['esnext', 'bundler'],
      ['preserve', 'bundler'],
      ['commonjs', 'bundler'],
    ])('has types for module %s with moduleResolution %s', (module, moduleResolution) => {
      const projectDirectory = join(project, `${module}-${moduleResolution}`);
      mkdirSync(projectDirectory);
      const names = module.startsWith('node') ? ['program.mts', 'program.cts'] : ['program.ts'];
      for (const name of names) writeFileSync(join(projectDirectory, name), TYPESCRIPT_SOURCE);
      const compilerOptions = {
        module,
        moduleResolution,
        target: 'es2022',
        strict: true,
        noEmit: true,
        // Only TypeScript's own declarations are left unchecked.
        skipDefaultLibCheck: true,
        types: ['node'],
      };
      writeFileSync(join(projectDirectory, 'tsconfig.json'), JSON.stringify({ compilerOptions }));
      const { stdout, status } = spawnSync(
        process.execPath,
        [join(MODULES, 'typescript/bin/tsc'), '-p', projectDirectory, '--singleThreaded'],
        {
          encoding: 'utf8',
        },
      );
      expect({ stdout, status }).toEqual({ stdout: '', status: 0 });
    });
  });
});
