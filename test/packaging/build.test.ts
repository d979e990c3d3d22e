/** Tests which steps `npm run build` reruns, using a minimal checkout with stub steps that report when they run. */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { isOutsideSite } from './checkout.ts';

const ALL_STEPS = ['compile', 'bundle', 'console', 'manuals'];
const PROGRAM_STEPS = ['compile', 'bundle', 'manuals'];

const createStepScript = (name: string, outputs: Record<string, string>) => `
const fs = process.getBuiltinModule('fs');
console.log('${name}');
if (process.env.FAILING_STEP === '${name}') process.exit(3);
for (const [path, text] of Object.entries(${JSON.stringify(outputs)})) {
  fs.mkdirSync(process.getBuiltinModule('path').dirname(path), { recursive: true });
  fs.writeFileSync(path, text);
}`;
const inventory = (...sources: string[]) => JSON.stringify({ sources, components: [] });
const FILES = {
  'package.json': '{"name": "small", "version": "1.0.0", "license": "MIT"}',
  'package-lock.json': '{"packages": {"node_modules/typescript": {}}}',
  'tsconfig.build.json': '{"include": ["core"], "compilerOptions": {"tsBuildInfoFile": "dist/.tsbuildinfo"}}',
  'core/a.ts': '',
  'core/shared.ts': '',
  'console/main.tsx': '',
  'node_modules/typescript/package.json': '{"version": "1.0.0"}',
  'node_modules/typescript/bin/tsc': createStepScript('compile', { 'dist/core/shared.js': '' }),
  'packaging/bundle.mjs': createStepScript('bundle', {
    'dist/main.js': 'bundled',
    'dist/.build/programs.json': inventory(),
    'dist/.build/threads.json': inventory(),
  }),
  'console/build.mjs': createStepScript('console', { 'dist/.build/console.json': inventory('core/shared.ts') }),
  'packaging/manuals.mjs': createStepScript('manuals', {}),
};

let directory = '';
const resolvePath = (path: string) => join(directory, 'checkout', path);
const remove = (path: string) => rmSync(resolvePath(path), { recursive: true, force: true });

function write(path: string, text: string): void {
  mkdirSync(dirname(resolvePath(path)), { recursive: true });
  writeFileSync(resolvePath(path), text);
}

function commit(): void {
  const settings = ['user.name=Test', 'user.email=test@example.org', 'commit.gpgsign=false'].flatMap((s) => ['-c', s]);
  execFileSync('git', [...settings, 'commit', '--quiet', '--allow-empty', '--message=test'], { cwd: resolvePath('') });
}

/** Runs the build and returns the steps that ran. */
function build(failingStep?: string): string[] {
  const env = { ...process.env, FAILING_STEP: failingStep };
  const { status, stdout, stderr } = spawnSync(process.execPath, [resolvePath('packaging/build.mjs')], {
    env,
    encoding: 'utf8',
  });
  expect({ status, stderr }).toEqual({ status: failingStep === undefined ? 0 : 3, stderr: '' });
  return stdout.split('\n').slice(0, -1);
}

beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'roster-build-'));
  cpSync('packaging', resolvePath('packaging'), { recursive: true, filter: isOutsideSite });
  for (const [path, text] of Object.entries(FILES)) write(path, text);
  execFileSync('git', ['init', '--quiet'], { cwd: resolvePath(''), stdio: 'ignore' });
  commit();
  expect(build()).toEqual(ALL_STEPS);
  cpSync(resolvePath(''), join(directory, 'built'), { recursive: true });
});
beforeEach(() => {
  remove('');
  cpSync(join(directory, 'built'), resolvePath(''), { recursive: true });
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

it.each<[string, () => void, string[]]>([
  ['an mtime change', () => utimesSync(resolvePath('core/a.ts'), 2e9, 2e9), []],
  ['a dependency of the site', () => write('packaging/site/node_modules/a/index.mjs', ''), []],
  ['a new test', () => write('test/a.test.ts', ''), []],
  ['removing the development tools', () => remove('node_modules'), []],
  ['an edit', () => write('core/a.ts', 'edited'), PROGRAM_STEPS],
  ['a new source file', () => write('core/b.ts', ''), PROGRAM_STEPS],
  ['deleting a source file', () => remove('core/a.ts'), PROGRAM_STEPS],
  ['an edit in the console', () => write('console/main.tsx', 'edited'), ['console']],
  ['an edit in a module that the console imports', () => write('core/shared.ts', 'edited'), ALL_STEPS],
  ['a commit', commit, ['bundle', 'manuals']],
  ['a new compiler setting', () => write('tsconfig.json', '{}'), ALL_STEPS],
  [
    'installing a different compiler version',
    () => write('node_modules/typescript/package.json', '{"version": "2.0.0"}'),
    ALL_STEPS,
  ],
  ['deleting an output', () => remove('dist/main.js'), ALL_STEPS],
  ['overwriting an output', () => write('dist/main.js', 'changed'), ALL_STEPS],
])('runs only the affected steps after %s', (_, change, steps) => {
  change();
  expect(build()).toEqual(steps);
  expect(build()).toEqual([]);
});

it('reruns the steps of a failed build, even after the edit is reverted', () => {
  write('core/a.ts', 'wrong');
  expect(build('compile')).toEqual(['compile']);
  write('core/a.ts', '');
  expect(build()).toEqual(PROGRAM_STEPS);
});

it('removes the output of a deleted source file', () => {
  const outputs = ['dist/core/a.js', 'dist/core/a.js.map', 'dist/core/a.d.ts'];
  for (const path of outputs) write(path, '');
  remove('core/a.ts');
  build();
  expect(outputs.filter((path) => existsSync(resolvePath(path)))).toEqual([]);
  expect(readFileSync(resolvePath('dist/main.js'), 'utf8')).toBe('bundled');
});
