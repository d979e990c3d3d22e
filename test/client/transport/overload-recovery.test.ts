import { expect, it, onTestFinished, vi } from 'vitest';
import { connect, type RosterClient } from '../../../client/index.ts';
import { Endpoint } from '../../../client/transport/endpoint.ts';
import { type ErrorCode, rosterError } from '../../../core/errors.ts';
import { startNode } from '../../../server/programs/embedded/embedded.ts';

/** Starts a real node and makes the call at `index` fail with `code`. */
async function startWithFailingCall(index: number, code: ErrorCode) {
  const store = await startNode();
  const client = connect({ endpoints: [store.endpoint] });
  await client.put('/key', 'value');
  const original = Reflect.get(Endpoint.prototype, 'unary');
  const unary = vi.spyOn(Endpoint.prototype, 'unary');
  for (let i = 0; i < index; i++) unary.mockImplementationOnce(original);
  unary.mockRejectedValueOnce(rosterError(code));
  onTestFinished(async () => {
    unary.mockRestore();
    client.close();
    await store.stop();
  });
  return { client, unary };
}

const register = (client: RosterClient) =>
  client.register('web', { id: 'one', address: '127.0.0.1', port: 80, hold: true });

it.each([0, 1, 2, 3, 4])('registers with outage protection when call %i hits an overloaded server', async (index) => {
  const { client, unary } = await startWithFailingCall(index, 'RequestTooManyRequests');
  const registration = await register(client);
  registration.on('problem', () => {});
  expect(unary.mock.calls.length).toBeGreaterThan(index);
  await expect.poll(() => client.get('/_roster/holds/instances/web/one'), { timeout: 10_000 }).toBeDefined();
  await registration.close();
});

it('starts a watch on an overloaded server', async () => {
  const { client } = await startWithFailingCall(0, 'RequestTooManyRequests');
  const changes = client.watch('/key', { initial: true })[Symbol.asyncIterator]();
  expect((await changes.next()).value).toMatchObject({ value: 'value' });
  await changes.return?.();
});

it('does not mention a retry in the error for a rejected registration', async () => {
  const { client } = await startWithFailingCall(0, 'InvalidAuthToken');
  await expect(register(client)).rejects.toThrow(/^cannot register service web \(one\): .*invalid auth token$/);
});
