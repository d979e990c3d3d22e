/** Tests how the agent handles tokens while the store responds with "too many requests". */
import { Hono } from 'hono';
import { expect, it, onTestFinished } from 'vitest';
import { readAuthStatus } from '../../../../client/etcd/auth-status.ts';
import type { Client } from '../../../../client/etcd/client.ts';
import { type ErrorCode, rosterError } from '../../../../core/errors.ts';
import { CallerCache } from '../../../../registrator/serve/consul/access/callers.ts';
import { toErrorResponse } from '../../../../registrator/serve/consul/kv/route-helpers.ts';

/** Returns a function that sends a request with a token while the store responds with `code`. */
function createSender(): (code?: ErrorCode) => Promise<number> {
  let failure: ErrorCode | undefined;
  const store = {
    call: async () => ({ enabled: true }),
    txn: () => (failure === undefined ? Promise.resolve({}) : Promise.reject(rosterError(failure))),
    close() {},
  } as unknown as Client;
  const callers = new CallerCache(store, { connect: () => store, requireToken: true, hasCredentials: false });
  onTestFinished(() => callers.close());
  const app = new Hono().onError(toErrorResponse).get('/', async (context) => {
    await callers.checkLocal(context, () => []);
    return context.text('ok');
  });
  return async (code) => {
    failure = code;
    return (await app.request('/', { headers: { 'x-consul-token': 'ann:pw' } })).status;
  };
}

it.each<[string, (ErrorCode | undefined)[], number]>([
  ['returns a retryable status for a new token', [], 500],
  ['keeps allowing a previously accepted token', [undefined], 200],
  ['keeps rejecting a wrong password', ['AuthFailed'], 403],
  ['forgets a rejection once the store has accepted the token', ['AuthFailed', 'PermissionDenied'], 500],
])('%s', async (_name, earlier, status) => {
  const send = createSender();
  for (const code of earlier) await send(code);
  expect(await send('RequestTooManyRequests')).toBe(status);
});

it('does not infer from an overload error that authentication is enabled', async () => {
  const store = { call: () => Promise.reject(rosterError('RequestTooManyRequests')) } as unknown as Client;
  await expect(readAuthStatus(store)).rejects.toThrow('too many requests');
});
