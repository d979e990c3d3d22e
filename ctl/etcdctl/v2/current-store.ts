/** The v2 client for the running command. Kept out of the context, which all other commands share. */
import { assert } from '../../../core/util/assert.ts';
import type { Context } from '../../context/context.ts';
import type { Store2 } from './store.ts';

const stores = new WeakMap<Context, Store2>();

export function setStore(context: Context, store: Store2): void {
  stores.set(context, store);
}

export function getStore(context: Context): Store2 {
  const store = stores.get(context);
  assert(store !== undefined, 'the flags of the v2 verbs are read before a command runs');
  return store;
}
