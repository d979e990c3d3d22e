import { execFile, execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { parseCommandBlocks } from '../docs/pages.ts';
import { buildCloneScript } from '../packaging/checkout.ts';
import { NPM_OFFLINE_ENV, requireDownload } from '../support/offline.ts';
import { SOAK_ONLY } from '../support/tier.ts';
import { TEST_TIMEOUT_MS } from '../support/timeouts.ts';

const PACKAGE_ROOT = fileURLToPath(new URL('../..', import.meta.url));

let directory: string;
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'roster-install-'));
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

it(
  'a checkout builds after npm ci --omit=dev, which omits the compiler and type definitions',
  SOAK_ONLY,
  async (context) => {
    requireDownload(context, 'npm');
    const options = { timeout: TEST_TIMEOUT_MS, cwd: directory, env: { ...process.env, ...NPM_OFFLINE_ENV } };
    await promisify(execFile)('bash', ['-ec', `${buildCloneScript('clone')}\ncd clone\nnpm ci --omit=dev`], options);
    const clone = join(directory, 'clone');
    expect(existsSync(join(clone, 'node_modules/typescript'))).toBe(false);
    const output = execFileSync(process.execPath, ['dist/server/main.js', 'version'], { cwd: clone, encoding: 'utf8' });
    expect(output).toMatch(/^roster \d/);
    expect(readdirSync(join(clone, 'dist/console'))).toContain('index.html');
    // The package list and versions must match those of a development build, even though this build ran elsewhere.
    for (const file of ['dist/roster.cdx.json', 'dist/licenses.txt', 'dist/man/roster.1'])
      expect(readFileSync(join(clone, file), 'utf8'), file).toBe(readFileSync(join(PACKAGE_ROOT, file), 'utf8'));
  },
);

it('the getting-started install commands provide roster, rosterctl and the client', () => {
  const home = mkdtempSync(join(directory, 'home-'));
  symlinkSync(PACKAGE_ROOT, join(home, 'roster'));
  const [install] = parseCommandBlocks(readFileSync(join(PACKAGE_ROOT, 'docs/start.md'), 'utf8'));
  const script = `set -e
${install!.commands}
command -v roster rosterctl
node --input-type=module -e "import { Client } from 'rosterd'; console.log(typeof Client)"`;
  const output = execFileSync('bash', ['-c', script], {
    cwd: home,
    encoding: 'utf8',
    // Stay offline, and do not rebuild this checkout, because other tests are using it.
    env: { ...process.env, ...NPM_OFFLINE_ENV, HOME: home, npm_config_ignore_scripts: 'true' },
  });
  const bin = join(home, 'shop', 'node_modules', '.bin');
  expect(output.trim().split('\n').slice(-3)).toEqual([join(bin, 'roster'), join(bin, 'rosterctl'), 'function']);
});
