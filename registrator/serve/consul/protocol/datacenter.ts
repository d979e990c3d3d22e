/** The name of the only datacenter, which routes read from their context. */
import type { Context, MiddlewareHandler } from 'hono';
import { DEFAULT_DATACENTER } from '../../../catalog/node.ts';

export function provideDatacenter(name: string): MiddlewareHandler {
  return (context, next) => {
    context.set('datacenter', name);
    return next();
  };
}

export const datacenterOf = (context: Context): string => context.get('datacenter') ?? DEFAULT_DATACENTER;
