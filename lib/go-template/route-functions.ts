/** The `routes` and `certificates` template functions. */
import { textToByteString } from '../text/byte-text.ts';
import { GoCallError } from './errors.ts';
import type { GoFunction, RenderContext } from './function.ts';
import { type FieldReaders, LazyFields } from './lazy-fields.ts';
import { countRouteSteps, type RouteSource } from './routes.ts';
import { GoList, GoStruct, type GoValue } from './values.ts';

type Data = string | number | boolean | readonly Data[] | Fields;
type Fields = { readonly [field: string]: Data };

/** Keyed by struct type. All structs of a type have the same fields. */
const fieldReaders = new Map<string, { readonly readers: FieldReaders<Fields>; readonly names: readonly string[] }>();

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
  return toStruct(data as Fields, type);
}

function toStruct(data: Fields, type: string): GoStruct {
  let known = fieldReaders.get(type);
  if (known === undefined) {
    const read = (name: string) => (fields: Fields) => toValue(fields[name]!, name === 'routes' ? 'Route' : 'Server');
    const readers = Object.fromEntries(Object.keys(data).map((name) => [toGoFieldName(name), read(name)]));
    known = { readers, names: Object.keys(readers) };
    fieldReaders.set(type, known);
  }
  return new GoStruct(type, new LazyFields(data, known.readers, known.names));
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
