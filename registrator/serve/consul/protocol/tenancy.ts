/**
 * Only the default namespace and partition exist, and there are no peers. A request for any other tenant must fail,
 * because it would otherwise read, overwrite or delete local data.
 */
import type { MiddlewareHandler } from 'hono';
import { RequestError } from '../../../request-error.ts';

const LOCAL_TENANCY_VALUES = {
  namespace: ['', 'default'],
  partition: ['', 'default'],
  peer: [''],
  'sameness group': [''],
};
type Selector = keyof typeof LOCAL_TENANCY_VALUES;

const PARAMETERS = {
  ns: 'namespace',
  partition: 'partition',
  peer: 'peer',
  'sameness-group': 'sameness group',
} as const;
const HEADERS = { 'x-consul-namespace': 'namespace', 'x-consul-partition': 'partition' } as const;
const FIELDS = new Map<string, Selector>([
  ['namespace', 'namespace'],
  ['partition', 'partition'],
  ['peername', 'peer'],
]);

export const rejectOtherTenants: MiddlewareHandler = ({ req }, next) => {
  const check = (selector: Selector, value: string | undefined): void => {
    // A read of all namespaces includes the default one.
    if (!(selector === 'namespace' && value === '*' && req.method === 'GET')) assertLocal(selector, value);
  };
  for (const [name, selector] of Object.entries(PARAMETERS)) {
    for (const value of req.queries(name) ?? []) check(selector, value);
  }
  for (const [name, selector] of Object.entries(HEADERS)) check(selector, req.header(name));
  return next();
};

/** Validates objects, or arrays of objects, from a request body. @throws Refusal */
export function rejectOtherTenantFields(...objects: readonly unknown[]): void {
  for (const object of objects.flat()) {
    for (const [name, value] of Object.entries(Object(object) as object)) {
      const selector = FIELDS.get(name.toLowerCase());
      if (selector !== undefined) assertLocal(selector, value);
    }
  }
}

function assertLocal(selector: Selector, value: unknown): void {
  if (LOCAL_TENANCY_VALUES[selector].some((local) => local === (value ?? ''))) return;
  throw new RequestError(400, `${selector} ${JSON.stringify(value)} does not exist: ${selector}s are not supported`);
}
