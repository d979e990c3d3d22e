import { readdirSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { NamespacedProcess, requireNamespaces } from '../../support/namespaces.ts';
import { rosterMain } from '../../support/roster.ts';

/** Counts the processes with this name, zombies included. */
function countProcesses(name: string): number {
  return readdirSync('/proc').filter((entry) => {
    try {
      return /^\d+$/.test(entry) && readFileSync(`/proc/${entry}/stat`, 'utf8').includes(`(${name})`);
    } catch {
      return false;
    }
  }).length;
}

it("as PID 1, the wrapper reaps orphans, forwards signals, and returns the command's exit status", async (context) => {
  requireNamespaces(context, 'pid');
  // The PID makes the name unique on this host.
  const daemon = `o${process.pid}`;
  const script = `
    trap 'usr1=1; echo got-usr1' USR1; trap 'ttin=1; echo got-ttin' TTIN; trap 'exit 7' TERM
    kill -USR1 1; kill -TTIN 1
    # The signals interrupt the commands of a shell that traps them, and would end those below.
    until [ "$usr1$ttin" = 11 ]; do sleep 0.1; done
    for i in 1 2 3; do (setsid sh -c 'printf ${daemon} > /proc/self/comm; sleep 0.2 & wait; echo daemon-done' &); done
    echo started
    while :; do sleep 0.1; done`;
  const flags = ['registrator', 'exec', '--port', '1', '--endpoints', '127.0.0.1:1', '--log-level', 'silent'];
  const wrapper = new NamespacedProcess(
    ['pid'],
    [process.execPath, rosterMain, ...flags, '--', '/bin/sh', '-c', script],
  );
  let status: number | null = null;
  try {
    await expect.poll(() => wrapper.output).toContain('got-usr1');
    await expect.poll(() => wrapper.output).toContain('got-ttin');
    await expect.poll(() => wrapper.output.split('daemon-done').length - 1).toBe(3);
    await expect.poll(() => countProcesses(daemon)).toBe(0);
  } finally {
    status = await wrapper.end('SIGTERM');
  }
  expect(status).toBe(7);
});
