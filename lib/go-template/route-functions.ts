/** The `routes` and `certificates` template functions. */
import { textToByteString } from '../text/byte-text.ts';
import { GoCallError } from './errors.ts';
import type { GoFunction, RenderContext } from './function.ts';
import { countRouteSteps, type RouteSource } from './routes.ts';
import { GoList, GoStruct, type GoValue } from './values.ts';

type Data = string | number | boolean | readonly Data[] | { readonly [field: string]: Data };

function requireRouteSource({ routes }: RenderContext): RouteSource {
  if (routes === undefined) throw new GoCallError('routes are not available here');
  return routes;
}

export const toGoFieldName = (name: string): string => (name === 'ip' ? 'IP' : name[0]!.toUpperCase() + name.slice(1));

/** `type` names the struct in error messages. */
function toValue(data: Data, type: string): GoValue {
  if (typeof data === 'string') return textToByteString(data);
  if (typeof data === 'number') return BigInt(data);
  if (typeof data === 'boolean') return data;
  if (Array.isArray(data)) {
    return new GoList(
      '[]interface {}',
      data.map((item: Data) => toValue(item, type)),
    );
  }
  const fields = new Map<string, GoValue>();
  for (const [name, value] of Object.entries(data))
    fields.set(toGoFieldName(name), toValue(value, name === 'routes' ? 'Route' : 'Server'));
  return new GoStruct(type, fields);
}

export const routeFunctions: Readonly<Record<string, GoFunction>> = {
  routes: {
    parameters: [],
    run: (_, context) => {
      const sites = requireRouteSource(context).sites();
      context.budget.spend(countRouteSteps(sites));
      return toValue(sites, 'Site');
    },
  },
  certificates: {
    parameters: [],
    run: (_, context) => {
      const certificates = requireRouteSource(context).certificates();
      return certificates === undefined ? null : toValue(certificates, 'Certificates');
    },
  },
};
