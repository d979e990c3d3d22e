import { expect, onTestFinished } from 'vitest';
import { Client } from '../../client/index.ts';
import { rosterctl } from '../ctl/run-ctl.ts';
import { startStore } from './store.ts';

/**
 * Starts a store for the current test. `connection` holds the credentials of an agent that is restricted to the `web`
 * service.
 */
export async function startScopedStore() {
  const store = await startStore();
  onTestFinished(() => store.stop());
  const endpoints = [store.endpoint];
  const ctl = async (command: string) => {
    expect(await rosterctl(['--endpoints', store.endpoint, ...command.split(' ')])).toMatchObject({ code: 0 });
  };
  const commands = ['user add root:pw', 'user grant-role root root', 'user add web:pw --preset agent --service web'];
  for (const command of [...commands, 'auth enable']) await ctl(command);
  const root = new Client({ endpoints, user: 'root', password: 'pw', timeoutMs: 30_000 });
  onTestFinished(() => root.close());
  return {
    root,
    ctl: (command: string) => ctl(`--user root:pw ${command}`),
    connection: { endpoints, user: 'web', password: 'pw' },
  };
}
