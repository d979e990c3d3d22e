import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { setUpKernel } from '../../../cli/init/kernel-settings.ts';

function createHost(values: Record<string, string>) {
  const root = mkdtempSync(join(tmpdir(), 'roster-kernel-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const directory = join(root, 'proc/sys/net/ipv4');
  mkdirSync(directory, { recursive: true });
  for (const [name, value] of Object.entries(values)) writeFileSync(join(directory, name), `${value}\n`);
  const read = (name: string) => readFileSync(join(directory, name), 'utf8').trim();
  return { root, read, file: join(root, 'etc/sysctl.d/30-roster.conf') };
}

it('applies the settings now and at boot, and keeps an edited file', () => {
  const { root, read, file } = createHost({ tcp_tw_reuse: '2', tcp_migrate_req: '0' });
  expect(setUpKernel(root)).toEqual([`wrote ${file}`]);
  expect([read('tcp_tw_reuse'), read('tcp_migrate_req')]).toEqual(['1', '1']);
  expect(readFileSync(file, 'utf8').match(/^[^#].*/gm)).toEqual([
    'net.ipv4.tcp_tw_reuse = 1',
    'net.ipv4.tcp_migrate_req = 1',
  ]);
  writeFileSync(file, '');
  expect(setUpKernel(root)).toEqual([]);
  expect(readFileSync(file, 'utf8')).toBe('');
});

it("keeps the operator's value, and omits a setting that the kernel lacks", () => {
  const { root, read, file } = createHost({ tcp_tw_reuse: '0' });
  setUpKernel(root);
  expect(read('tcp_tw_reuse')).toBe('0');
  expect(readFileSync(file, 'utf8')).not.toContain('tcp_migrate_req');
});

it('names the settings if it cannot make them', () => {
  const { root } = createHost({ tcp_tw_reuse: '2' });
  writeFileSync(join(root, 'etc'), '');
  expect(setUpKernel(root)).toEqual([expect.stringMatching(/^note: cannot change .*\n {2}net.ipv4.tcp_tw_reuse=1$/)]);
});
