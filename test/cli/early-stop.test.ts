import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, it, onTestFinished } from 'vitest';
import { startEmbedded } from '../support/embedded.ts';
import { rosterMain } from '../support/roster.ts';

/** Holds up the startup at its first listener, which picks the free port, until a stop signal has been handled. */
const PAUSE_STARTUP = `data:text/javascript,
  import { Server } from 'node:net';
  const { listen } = Server.prototype;
  Server.prototype.listen = function (...args) {
    Server.prototype.listen = listen;
    const before = process.listenerCount('SIGTERM');
    const timer = setInterval(() => {
      if (process.listenerCount('SIGTERM') === before) return;
      clearInterval(timer);
      this.listen(...args);
    }, 10);
    process.stdout.write('paused');
    return this;
  };`;

it('registrator exec stops on a signal that arrives before it starts its command', async () => {
  const store = await startEmbedded();
  onTestFinished(() => store.stop());
  const args = ['registrator', 'exec', '--endpoints', store.endpoint, '--port', '0', '--', 'true'];
  const child = spawn(process.execPath, ['--import', PAUSE_STARTUP, rosterMain, ...args]);
  onTestFinished(() => void child.kill('SIGKILL'));
  await once(child.stdout, 'data');
  child.kill('SIGTERM');
  expect(await once(child, 'exit')).toEqual([143, null]);
});
