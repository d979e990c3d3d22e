import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../client/index.ts';
import { type RunningRoster, startRoster } from '../../support/roster.ts';
import { rosterctl } from '../run-ctl.ts';

describe('a value that does not fit into a variable', () => {
  let store: RunningRoster;
  let client: Client;
  beforeAll(async () => {
    store = await startRoster();
    client = new Client({ endpoints: [store.endpoint], timeoutMs: 30_000 });
    await client.put('/a', 'x'.repeat(200_000));
    await client.put('/a', 'a\0b');
    await client.put('/a', 'last');
  });
  afterAll(async () => {
    client?.close();
    await store?.stop();
  });

  // biome-ignore lint/suspicious/noTemplateCurlyInString: a shell script
  const script = 'echo "run:${ETCD_WATCH_VALUE-$(wc -c)}"';

  /** Runs the command until it has seen the last value. Returns what the script has printed. */
  async function runsOf(...args: string[]) {
    const interrupt = new AbortController();
    const { stdout, stderr } = await rosterctl([...args, '--', 'sh', '-c', script], {
      env: { ETCDCTL_ENDPOINTS: `http://${store.endpoint}` },
      signal: interrupt.signal,
      onStdout: (text) => {
        if (/run:"?last/.test(text)) interrupt.abort();
      },
    });
    return { runs: stdout.match(/run:.*/g), stderr };
  }

  it('reaches the command of watch on standard input, and the watch goes on', async () => {
    const { runs, stderr } = await runsOf('watch', '/a', '--rev', '1');
    expect(runs).toEqual(['run:200000', 'run:"a\\x00b"', 'run:"last"']);
    expect(stderr).toContain('ETCD_WATCH_VALUE cannot hold this value (200 kB)');
  });

  it('reaches the command of exec-watch on standard input', async () => {
    const { runs } = await runsOf('exec-watch', '/a', '--after-index', '1');
    expect(runs).toEqual(['run:200000', 'run:3', 'run:last']);
  });

  it('is an error of lock if it is the name of the lock', async () => {
    const { code, stderr } = await rosterctl(['lock', 'l'.repeat(200_000), '--', 'true'], {
      env: { ETCDCTL_ENDPOINTS: store.endpoint },
    });
    expect({ code, stderr }).toEqual({ code: 1, stderr: 'Error: cannot start the command: spawn E2BIG\n' });
  });
});
