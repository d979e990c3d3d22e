import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { startRoster } from '../../support/roster.ts';

it('an idle client does not keep the process alive', async () => {
  const store = await startRoster();
  try {
    const program = `
      import { Client } from './dist/client/index.js';
      const client = new Client({ endpoints: ['${store.endpoint}'], timeoutMs: 60_000 });
      await client.put('a', 'b');
      console.log((await client.get('a')).value.length);`;
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program]);
    expect(stdout).toBe('1\n');
  } finally {
    await store.stop();
  }
});

it('a closed client does not keep the process alive, even if the server is unresponsive', async () => {
  const store = await startRoster();
  try {
    const program = `
      import { Client } from './dist/client/index.js';
      const client = new Client({ endpoints: ['${store.endpoint}'] });
      await client.put('a', 'b');
      process.kill(${store.pid}, 'SIGSTOP');
      await client.get('a', { timeoutMs: 200 }).catch(() => {});
      client.close();
      console.log('closed');`;
    const command = ['--input-type=module', '--eval', program];
    const { stdout } = await promisify(execFile)(process.execPath, command, { timeout: 60_000 });
    expect(stdout).toBe('closed\n');
  } finally {
    process.kill(store.pid, 'SIGCONT');
    await store.stop();
  }
});
