import { expect, vi } from 'vitest';
import { type RunOptions, rosterctl } from '../ctl/run-ctl.ts';

const TIMEOUTS = { ETCDCTL_DIAL_TIMEOUT: '30s', ETCDCTL_COMMAND_TIMEOUT: '30s' };

/** Enables authentication with `root:pw`, and waits until the cluster supports tokens. */
export async function enableTokens(endpoint: string, connection: readonly string[] = []) {
  const ctl = (line: string, options?: RunOptions) =>
    rosterctl(['--endpoints', endpoint, ...line.split(' ')], { ...options, env: { ...TIMEOUTS, ...options?.env } });
  const asRoot = (line: string, options?: RunOptions) =>
    ctl([...connection, '--user', 'root:pw', line].join(' '), options);
  const succeed = async (line: string): Promise<string> => {
    const { code, stdout, stderr } = await asRoot(line);
    expect(code, stderr).toBe(0);
    return stdout.trim();
  };
  for (const line of ['user add root:pw', 'user grant-role root root', 'auth enable']) await succeed(line);
  await vi.waitFor(() => succeed('token create first --user root'), { timeout: 30_000, interval: 100 });
  return { ctl, asRoot, succeed };
}

export type TokenCluster = Awaited<ReturnType<typeof enableTokens>>;
