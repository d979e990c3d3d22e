import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ServiceManager } from '../../../cli/service-manager/service-manager.ts';
import { findPeer } from '../../support/peers.ts';
import { FakeNotifySocket } from './notify-socket.ts';

const python = findPeer('python3');

describe.skipIf(python === undefined)('ServiceManager', () => {
  let socket: FakeNotifySocket;
  const warnings: string[] = [];
  const connect = (env: NodeJS.ProcessEnv = {}) =>
    ServiceManager.connect({ NOTIFY_SOCKET: socket.address, ...env }, (message) => warnings.push(message));
  beforeEach(async () => {
    warnings.length = 0;
    socket = await FakeNotifySocket.open(python!);
  });
  afterEach(() => socket.close());

  it('extends the startup timeout only until the service is ready', async () => {
    const manager = await connect();
    manager.notifyProgress('reading the store: 1000 rows');
    manager.notifyReady();
    manager.notifyProgress('late');
    manager.status('leads\nthe cluster');
    manager.notifyStopping();
    manager.status('late');
    await expect.poll(() => socket.lines).toContain('STATUS=stopping');
    expect(socket.received.map(({ lines }) => lines)).toEqual([
      ['EXTEND_TIMEOUT_USEC=60000000', 'STATUS=reading the store: 1000 rows'],
      ['READY=1'],
      ['STATUS=leads the cluster'],
      ['STOPPING=1', 'STATUS=stopping'],
    ]);
  });

  it('reports the start of a reload with a timestamp, then its completion', async () => {
    const manager = await connect();
    let settle = () => {};
    const early = manager.reload(() => {});
    manager.notifyReady();
    await early;
    const before = process.hrtime.bigint() / 1000n;
    const done = manager.reload(() => new Promise<void>((resolve) => (settle = resolve)));
    manager.status('reads its settings');
    settle();
    await done;
    await expect.poll(() => socket.received.length).toBe(4);
    const [first, reloading, ...others] = socket.received.map(({ lines }) => lines);
    expect(first).toEqual(['READY=1']);
    expect(reloading).toEqual(['RELOADING=1', expect.stringMatching(/^MONOTONIC_USEC=\d+$/)]);
    expect(BigInt(reloading![1]!.split('=')[1]!)).toBeGreaterThanOrEqual(before);
    expect(others).toEqual([['STATUS=reads its settings'], ['READY=1']]);
  });

  it('pings the watchdog only while the service is alive', async () => {
    const manager = await connect({ WATCHDOG_USEC: '20000', WATCHDOG_PID: String(process.pid) });
    let checkCount = 0;
    manager.notifyReady(() => ++checkCount <= 2);
    await expect.poll(() => checkCount).toBeGreaterThan(4);
    manager.notifyStopping();
    await expect.poll(() => socket.lines).toContain('STOPPING=1');
    expect(socket.lines.filter((line) => line === 'WATCHDOG=1')).toHaveLength(2);
  });

  it('does not ping a watchdog intended for another process', async () => {
    const manager = await connect({ WATCHDOG_USEC: '20000', WATCHDOG_PID: '1' });
    let wasChecked = false;
    manager.notifyReady(() => {
      wasChecked = true;
      return true;
    });
    await new Promise((resolve) => setTimeout(resolve, 100));
    expect(wasChecked).toBe(false);
  });

  it('warns once if nothing is listening on the socket', async () => {
    const manager = await connect({ NOTIFY_SOCKET: `${socket.address}-gone` });
    manager.notifyReady();
    manager.status('leads the cluster');
    expect(warnings).toEqual([`cannot notify the service manager at ${socket.address}-gone: ENOENT`]);
  });
});
