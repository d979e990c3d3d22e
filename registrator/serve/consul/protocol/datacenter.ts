/** Stores the name of the single datacenter in the request context for routes to read. */
import type { Context, MiddlewareHandler } from 'hono';
import { DEFAULT_DATACENTER } from '../../../../model/fleet/catalog-node.ts';

export function provideDatacenter(name: string): MiddlewareHandler {
  return (context, next) => {
    context.set('datacenter', name);
    return next();
  };
}

export const getDatacenter = (context: Context): string => context.get('datacenter') ?? DEFAULT_DATACENTER;
