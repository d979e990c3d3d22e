/** Presents plain data to a Go template, as structs whose fields are converted on first use. */

import { GoList, GoStruct, type GoValue } from '../../../lib/go-template/values.ts';
import { textToByteString } from '../../../lib/text/byte-text.ts';
import { type FieldReaders, LazyFields } from './lazy-fields.ts';

type Data = string | number | boolean | readonly Data[] | TemplateData;
export type TemplateData = { readonly [field: string]: Data };

/** The struct type of a field's items. */
const ITEM_TYPES: Readonly<Record<string, string>> = {
  groups: 'HostGroup',
  sites: 'ProxySite',
  upstreams: 'Upstream',
  routes: 'Route',
  servers: 'Server',
};

const INITIALISMS = new Set(['ip', 'grpc', 'https']);

/** Keyed by struct type. All structs of a type have the same fields. */
const fieldReaders = new Map<string, { readers: FieldReaders<TemplateData>; names: readonly string[] }>();

export const toGoFieldName = (name: string): string =>
  INITIALISMS.has(name) ? name.toUpperCase() : name[0]!.toUpperCase() + name.slice(1);

/** `type` names the struct in error messages. */
export function toGoValue(data: Data, type: string): GoValue {
  if (typeof data === 'string') return textToByteString(data);
  if (typeof data === 'number') return BigInt(data);
  if (typeof data === 'boolean') return data;
  if (Array.isArray(data)) {
    return new GoList(
      '[]interface {}',
      data.map((item: Data) => toGoValue(item, type)),
    );
  }
  return toStruct(data as TemplateData, type);
}

function toStruct(data: TemplateData, type: string): GoStruct {
  let known = fieldReaders.get(type);
  if (known === undefined) {
    const read = (name: string) => (fields: TemplateData) => toGoValue(fields[name]!, ITEM_TYPES[name] ?? name);
    const readers = Object.fromEntries(Object.keys(data).map((name) => [toGoFieldName(name), read(name)]));
    known = { readers, names: Object.keys(readers) };
    fieldReaders.set(type, known);
  }
  return new GoStruct(type, new LazyFields(data, known.readers, known.names));
}
