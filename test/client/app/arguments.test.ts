import { afterAll, beforeAll, expect, it } from 'vitest';
import * as rosterd from '../../../client/index.ts';
import * as embedded from '../../../server/programs/embedded/embedded.ts';

/**
 * JavaScript callers get no type checking, so every missing or invalid argument must fail immediately with a
 * RosterError that names it.
 */

let node: embedded.EmbeddedNode;
let client: rosterd.RosterClient<rosterd.Client>;
beforeAll(async () => {
  node = await embedded.startNode();
  client = rosterd.connect(node.endpoint);
});
afterAll(async () => {
  client?.close();
  await node?.stop();
});

type AnyFunction = (...args: unknown[]) => unknown;
/** Returns the error thrown by a call or, for a generator, by its first iteration. */
const captureError = async (call: () => unknown): Promise<unknown> => {
  try {
    const result = await call();
    const { next } = (result ?? {}) as { next?: () => unknown };
    return next === undefined ? 'accepted' : await Promise.resolve(next.call(result)).then(() => 'accepted');
  } catch (error) {
    return error;
  }
};
const rejectionWith = (text = '') => ({ name: 'RosterError', kind: 'refused', message: expect.stringContaining(text) });
const isClass = (value: unknown) => /^class\b/.test(String(value));

it('every exported function rejects missing arguments', async () => {
  /** These functions either need no arguments or are byte helpers with one obvious argument. */
  const exempt = ['connect', 'byteStringToUtf8', 'fromByteString'];
  for (const [name, value] of Object.entries(rosterd)) {
    if (typeof value !== 'function' || isClass(value) || exempt.includes(name)) continue;
    const call = value as AnyFunction;
    expect([name, await captureError(() => call())]).toEqual([name, expect.objectContaining(rejectionWith())]);
    if (call.length < 2) continue;
    expect([name, await captureError(() => call(client))]).toEqual([name, expect.objectContaining(rejectionWith())]);
  }
});

it('every client method rejects missing arguments', async () => {
  for (const name of Object.getOwnPropertyNames(rosterd.RosterClient.prototype)) {
    if (name === 'constructor' || name === 'close') continue;
    const call = (Reflect.get(client, name) as AnyFunction).bind(client);
    expect([name, await captureError(() => call())]).toEqual([name, expect.objectContaining(rejectionWith())]);
  }
});

it.each<[string, (any: Record<string, AnyFunction>, client: rosterd.RosterClient) => unknown]>([
  ['client must be a client returned by connect(), not "x"', ({ acquireLock }) => acquireLock!('x')],
  ['name must be a string, not undefined', ({ acquireLock }, own) => acquireLock!(own)],
  ['work must be a function, not undefined', ({ withLock }, own) => withLock!(own, 'x')],
  ['signal must be an AbortSignal, not undefined', ({ subscribe }, own) => subscribe!(own, 'x')],
  ['size must be the number of participants, not undefined', ({ meet }, own) => meet!(own, 'x')],
  ['client must be a client returned by connect()', () => new rosterd.WorkQueue(undefined as never, 'x')],
  ['do[0] must be an operation like', (_, own) => own.transaction({ do: ['a'] as never })],
  ['if[0] must be a condition like', (_, own) => own.transaction({ if: [rosterd.key('a').get()] as never })],
  ['port must be an integer from 1 to 65535', (_, own) => own.register('web', undefined as never)],
  ['the options must be an object, not 60', (_, own) => own.put('a', '1', 60 as never)],
  ['size must be a positive integer, not 0', () => embedded.startCluster({ size: 0 })],
])('%s', async (text, call) => {
  expect(await captureError(() => call(rosterd as never, client))).toMatchObject(rejectionWith(text));
});
