/** The v2 client for the running command. Kept out of the context, which all other commands share. */
import { assert } from '../../../core/util/assert.ts';
import type { Context } from '../../context/context.ts';
import type { V2Client } from './client.ts';

const stores = new WeakMap<Context, V2Client>();

export function setStore(context: Context, store: V2Client): void {
  stores.set(context, store);
}

export function getStore(context: Context): V2Client {
  const store = stores.get(context);
  assert(store !== undefined, 'the flags of the v2 verbs are read before a command runs');
  return store;
}
