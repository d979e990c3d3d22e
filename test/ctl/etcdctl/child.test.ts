import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../client/index.ts';
import { type EmbeddedStore, startEmbedded } from '../../support/embedded.ts';
import { rosterctl } from '../run-ctl.ts';

describe('a value that does not fit in an environment variable', () => {
  let store: EmbeddedStore;
  let client: Client;
  beforeAll(async () => {
    store = await startEmbedded();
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

  /** Runs the command until it has seen the last value, and returns the script's output. */
  async function collectRuns(...args: string[]) {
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

  it('is passed to the watch command on stdin, and the watch continues', async () => {
    const { runs, stderr } = await collectRuns('watch', '/a', '--rev', '1');
    expect(runs).toEqual(['run:200000', 'run:"a\\x00b"', 'run:"last"']);
    expect(stderr).toContain('ETCD_WATCH_VALUE cannot hold this value (200 kB)');
  });

  it('is passed to the exec-watch command on stdin', async () => {
    const { runs } = await collectRuns('exec-watch', '/a', '--after-index', '1');
    expect(runs).toEqual(['run:200000', 'run:3', 'run:last']);
  });

  it('makes lock fail when used as the lock name', async () => {
    const { code, stderr } = await rosterctl(['lock', 'l'.repeat(200_000), '--', 'true'], {
      env: { ETCDCTL_ENDPOINTS: store.endpoint },
    });
    expect({ code, stderr }).toEqual({ code: 1, stderr: 'Error: cannot start the command: spawn E2BIG\n' });
  });
});
