import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { findDurabilityWarning, requireSupportedPlatform } from '../../../lib/host/platform.ts';
import { requireNamespaces } from '../../support/namespaces.ts';

it('rejects Windows, and warns only on macOS', () => {
  expect(() => requireSupportedPlatform('a member', 'win32')).toThrow('a member cannot run on Windows; use WSL 2');
  expect(() => requireSupportedPlatform('a member', 'darwin')).not.toThrow();
  expect(findDurabilityWarning('darwin')).toContain('can lose acknowledged writes');
  expect(findDurabilityWarning('linux')).toBeUndefined();
});

it('locks a directory with a long path when /proc is unavailable', (context) => {
  requireNamespaces(context, 'mount');
  const directory = fs.mkdtempSync(join(tmpdir(), 'x'.repeat(120)));
  onTestFinished(() => fs.rmSync(directory, { recursive: true, force: true }));
  const module = new URL('../../../dist/server/storage/disk/owner-socket.js', import.meta.url).href;
  const script = `import('${module}').then(async ({ claimDirectory }) => {
    const [first, second] = [await claimDirectory(process.argv[1]), await claimDirectory(process.argv[1])];
    first.release();
    console.log(second.holder.pid === process.pid ? 'in use' : 'free');
  });`;
  const withoutProc = ['--mount', 'sh', '-c', 'mount -n -t tmpfs none /proc && exec "$@"', 'sh'];
  const output = execFileSync('unshare', [...withoutProc, process.execPath, '-e', script, directory]);
  expect([String(output), fs.readdirSync(directory)]).toEqual(['in use\n', []]);
});
