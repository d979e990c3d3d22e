import { pino } from 'pino';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { retryTransient } from '../../../client/kv/retry-transient.ts';
import { retryUntilAvailable } from '../../../confd/cli/retry-keys.ts';
import { rosterError } from '../../../core/errors.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { KeyValue } from '../../../core/wire/messages.ts';
import { withRetries } from '../../../ctl/commands/migrate/retry.ts';
import { retry } from '../../../lib/async/retry.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { DiscoveryRegistry, type RegistryOptions } from '../../../server/member/discovery/registry.ts';

type Call = () => Promise<void>;

const overloadError = rosterError('RequestTooManyRequests');
const timeoutError = rosterError('Timeout');
const { signal } = new AbortController();

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }));
afterEach(() => void vi.useRealTimers());

/** Resolves with the error from `work`, or with 'done' if it succeeds. */
async function captureOutcome(work: Promise<unknown>): Promise<unknown> {
  const outcome = work.then(
    () => 'done',
    (error: unknown) => error,
  );
  await vi.runAllTimersAsync();
  return outcome;
}

function failWith(...errors: Error[]): Call {
  return () => (errors.length > 0 ? Promise.reject(errors.shift()!) : Promise.resolve());
}

/** Bootstraps a single-member cluster, calling `beforeRequest` before each request. */
function discover(beforeRequest: Call): Promise<string> {
  const urls = 'a=http://127.0.0.1:2380';
  const call = async (_method: unknown, { key }: { key: string }) => {
    await beforeRequest();
    const pair = key.endsWith('/size')
      ? { key, value: Buffer.from('1') }
      : { key: `${key}1`, value: Buffer.from(urls) };
    return { kvs: [{ ...createDefaultMessage(KeyValue), ...pair }] };
  };
  const upstream = { call } as unknown as RegistryOptions['upstream'];
  const log = pino({ enabled: false });
  const options = { upstream, token: 't', user: '', password: '', requestTimeoutMs: 1_000, log };
  return new DiscoveryRegistry(options).join({ id: 1n, urls }, signal);
}

describe('retry', () => {
  it('makes its last attempt at the deadline', async () => {
    const startMs = performance.now();
    const failing = retry(() => Promise.reject(timeoutError), {
      signal,
      isRetryable: () => true,
      maxElapsedMs: 10_000,
    });
    expect(await captureOutcome(failing)).toBe(timeoutError);
    expect(performance.now() - startMs).toBe(10_000);
  });

  it('rejects with the last error when aborted during backoff', async () => {
    const stop = new AbortController();
    const failing = retry(failWith(timeoutError), { signal: stop.signal, isRetryable: () => true });
    setTimeout(() => stop.abort(), 1);
    expect(await captureOutcome(failing)).toBe(timeoutError);
  });
});

describe.each<[string, (call: Call) => Promise<unknown>]>([
  ['the client', (call) => retryTransient(signal, call)],
  ['the renderer', (call) => retryUntilAvailable(call, 60_000, signal, silentLogger)],
  ['a migration', (call) => withRetries(signal, call)],
  ['cluster discovery', discover],
])('%s', (_name, run) => {
  it('retries while the cluster is unreachable or overloaded', async () => {
    expect(await captureOutcome(run(failWith(timeoutError, overloadError)))).toBe('done');
  });

  it.each([rosterError('PermissionDenied'), new TypeError('a bug')])('does not retry after %s', async (error) => {
    expect(await captureOutcome(run(failWith(error)))).toBe(error);
  });
});

describe('a migration', () => {
  it('gives up after a minute of failures', async () => {
    const startMs = performance.now();
    expect(await captureOutcome(withRetries(signal, () => Promise.reject(timeoutError)))).toBe(timeoutError);
    expect(performance.now() - startMs).toBeGreaterThan(60_000);
  });

  it('resets the one-minute limit after a long call', async () => {
    const call = failWith(timeoutError, timeoutError, timeoutError);
    expect(await captureOutcome(withRetries(signal, () => sleep(90_000).then(call)))).toBe('done');
  });
});
