import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished, vi } from 'vitest';
import { checkHook, runHook } from '../../../lib/acme/dns-hook.ts';
import { readFileOrEmpty } from '../../../lib/files/read-file.ts';

const TXT = { name: '_acme-challenge.example.com', value: '-value' };

function writeHook(code: string, mode = 0o755): string {
  const directory = mkdtempSync(join(tmpdir(), 'roster hook-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'hook'), `#!/bin/sh\n${code}\n`, { mode });
  return join(directory, 'hook');
}

it("passes lego's arguments, and the environment without the store's credentials", async ({ signal }) => {
  onTestFinished(() => void vi.unstubAllEnvs());
  for (const name of ['DNS_TOKEN', 'CONFD_PASSWORD', 'ETCDCTL_USER', 'ROSTER_TOKEN']) vi.stubEnv(name, name);
  const hook = writeHook('echo "$# $* $DNS_TOKEN$CONFD_PASSWORD$ETCDCTL_USER$ROSTER_TOKEN" > "$0.out"');
  expect(await runHook(hook, 'present', TXT, signal)).toBeUndefined();
  expect(readFileSync(`${hook}.out`, 'utf8')).toBe('3 present _acme-challenge.example.com. -value DNS_TOKEN\n');
});

it.for([
  ['echo secret; echo secret >&2; head -c 1000000 /dev/zero; exit 3', 'exit status 3'],
  ['kill -KILL $$', 'killed by SIGKILL'],
])('reports how "%s" ends, but not its output', async ([code, outcome], { signal }) => {
  const hook = writeHook(code!);
  expect(await runHook(hook, 'cleanup', TXT, signal)).toBe(
    `the DNS hook failed (${outcome}); to see its output, run "${hook}" cleanup _acme-challenge.example.com. -value`,
  );
});

it('accepts only an executable file', () => {
  const hook = writeHook('');
  expect(checkHook(hook)).toBeUndefined();
  expect(checkHook(writeHook('', 0o644))).toContain('EACCES');
  expect(checkHook(dirname(hook))).toContain('is not a file');
});

it.runIf(process.platform === 'linux')('kills the hook if the renderer is killed', async () => {
  const hook = writeHook('echo $$ > "$0.pid"; exec sleep 600');
  const module = new URL('../../../dist/lib/acme/dns-hook.js', import.meta.url);
  const code = `void require(process.argv[1]).runHook(process.argv[2], 'present', ${JSON.stringify(TXT)}); console.log();`;
  const renderer = spawn(process.execPath, ['-e', code, fileURLToPath(module), hook]);
  await once(renderer.stdout, 'data');
  await expect.poll(() => readFileOrEmpty(`${hook}.pid`)).toMatch(/\d\n/);
  const readState = () => readFileOrEmpty(`/proc/${Number(readFileOrEmpty(`${hook}.pid`))}/stat`);
  expect(readState()).toMatch(/\) [RSD] /);
  renderer.kill('SIGKILL');
  await expect.poll(readState).toMatch(/\) Z |^$/);
});
