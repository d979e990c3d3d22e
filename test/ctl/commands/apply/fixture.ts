/** An embedded store that is emptied after each test. */
import { afterAll, afterEach, beforeAll } from 'vitest';
import { type EmbeddedStore, startEmbedded } from '../../../support/embedded.ts';
import { type RunOptions, rosterctl } from '../../run-ctl.ts';

export function useStore() {
  let store: EmbeddedStore;
  const runWith = (options: RunOptions, ...args: string[]) =>
    rosterctl(args, { ...options, env: { ETCDCTL_ENDPOINTS: store.endpoint } });
  const run = (...args: string[]) => runWith({}, ...args);
  /** Returns the values by key, relative to `prefix`. */
  const readValues = async (prefix: string): Promise<Record<string, string>> => {
    const { kvs = [] } = JSON.parse((await run('get', prefix, '--prefix', '-w', 'json')).stdout);
    return Object.fromEntries(
      kvs.map(({ key, value }: { key: string; value: string }) => [atob(key).slice(prefix.length), atob(value)]),
    );
  };
  beforeAll(async () => {
    store = await startEmbedded();
  });
  afterEach(() => run('del', '/', '--prefix'));
  afterAll(() => store?.stop());
  return { run, runWith, readValues };
}
