import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { TestProcess } from '../../e2e/discovery/harness.ts';
import { type EmbeddedStore, startEmbedded } from '../../support/embedded.ts';
import { findPeer } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { rosterMain } from '../../support/roster.ts';
import { WAIT_TIMEOUT_MS } from '../../support/timeouts.ts';
import { FakeNotifySocket } from './notify-socket.ts';

const python = findPeer('python3');
const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS };

/** Verifies the notifications that `Type=notify` and `WatchdogSec=` units rely on, for each long-running command. */
describe.skipIf(python === undefined)('service manager notifications', () => {
  let store: EmbeddedStore;
  let directory: string;
  let commands: Record<string, string[]>;
  beforeAll(async () => {
    store = await startEmbedded();
    directory = await mkdtemp(join(tmpdir(), 'roster-managed-'));
    await mkdir(join(directory, 'conf.d'));
    await mkdir(join(directory, 'services'));
    const [client, peer] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`];
    commands = {
      serve: [
        '--data-dir',
        join(directory, 'data'),
        '--listen-client-urls',
        client,
        '--advertise-client-urls',
        client,
        '--listen-peer-urls',
        peer,
        '--initial-advertise-peer-urls',
        peer,
      ],
      registrator: ['--no-docker', '--files', join(directory, 'services'), '--endpoints', store.endpoint],
      confd: ['--watch', '--confdir', directory, '--node', store.endpoint],
      gateway: ['start', '--listen-addr', `127.0.0.1:${await freePort()}`, '--endpoints', store.endpoint],
      'grpc-proxy': ['start', '--listen-addr', `127.0.0.1:${await freePort()}`, '--endpoints', store.endpoint],
    };
  });
  afterAll(async () => {
    await store?.stop();
    await rm(directory, { recursive: true, force: true });
  });

  async function start(
    socket: FakeNotifySocket,
    command: string,
    args: readonly string[],
    env = {},
  ): Promise<TestProcess> {
    const actor = new TestProcess(process.execPath, [rosterMain, command, ...args], {
      NOTIFY_SOCKET: socket.address,
      ...env,
    });
    actor.child.stdout!.resume();
    return actor;
  }

  it.each(['serve', 'registrator', 'confd', 'gateway', 'grpc-proxy'])(
    '%s sends ready, watchdog and stopping notifications',
    async (command) => {
      const socket = await FakeNotifySocket.open(python!);
      const actor = await start(socket, command, commands[command]!, { WATCHDOG_USEC: '200000' });
      try {
        await expect.poll(() => socket.lines, POLL_OPTIONS).toContain('READY=1');
        await expect
          .poll(() => socket.lines.filter((line) => line === 'WATCHDOG=1').length, POLL_OPTIONS)
          .toBeGreaterThan(2);
        await actor.kill('SIGTERM');
        await expect.poll(() => socket.lines, POLL_OPTIONS).toContain('STOPPING=1');
        expect(socket.lines.filter((line) => /^(?:READY|STOPPING)/.test(line))).toEqual(['READY=1', 'STOPPING=1']);
        // With the default NotifyAccess=main, systemd accepts notifications only from the main process.
        expect(new Set(socket.received.map(({ pid }) => pid))).toEqual(new Set([actor.child.pid]));
        expect(actor.stderr).not.toContain('service manager');
      } finally {
        await actor.kill('SIGKILL');
        await socket.close();
      }
    },
    60_000,
  );

  it('serve sends its status to an abstract socket', async () => {
    const socket = await FakeNotifySocket.open(python!, true);
    const actor = await start(socket, 'serve', commands.serve!);
    try {
      await expect.poll(() => socket.lines, POLL_OPTIONS).toContain('READY=1');
      expect(socket.lines).toContain('STATUS=single-member cluster');
      expect(socket.lines, 'there is no watchdog').not.toContain('WATCHDOG=1');
    } finally {
      await actor.kill('SIGKILL');
      await socket.close();
    }
  });
});
