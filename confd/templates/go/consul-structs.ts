/** Converts the values of Consul's API to the types of its Go client, with the same fields in the same order. */

import { GoList, GoMap, GoStruct, type GoValue } from '../../../lib/go-template/values.ts';
import { textToByteString } from '../../../lib/text/byte-text.ts';
import type { ServiceView, TemplateCheck } from '../sources/catalog.ts';

export const createStruct = (type: string, fields: Readonly<Record<string, GoValue>>): GoStruct =>
  new GoStruct(type, new Map(Object.entries(fields)));

const toStrings = (texts: readonly string[]): GoList => new GoList('[]string', texts.map(textToByteString));

export const toTags = (tags: readonly string[]): GoList => new GoList('[]string', tags.map(textToByteString).sort());

function toMap<T>(entries: Readonly<Record<string, T>>, convert: (value: T) => GoValue, zero: GoValue): GoMap {
  const pairs = Object.entries(entries).map(([name, value]) => [textToByteString(name), convert(value)] as const);
  return new GoMap(new Map(pairs), false, zero);
}

export const toStringMap = (entries: Readonly<Record<string, string>>): GoMap => toMap(entries, textToByteString, '');

export function toAddressMap(addresses: ServiceView['TaggedAddresses']): GoMap {
  const convert = ({ Address, Port }: (typeof addresses)[string]): GoStruct =>
    createStruct('api.ServiceAddress', { Address: textToByteString(Address), Port: BigInt(Port) });
  return toMap(addresses, convert, convert({ Address: '', Port: 0 }));
}

export function toCheckStruct(check: TemplateCheck): GoStruct {
  const texts = ['Node', 'CheckID', 'Name', 'Status', 'Notes', 'Output', 'ServiceID', 'ServiceName'] as const;
  return createStruct('*api.HealthCheck', {
    ...Object.fromEntries(texts.map((name) => [name, textToByteString(check[name])])),
    ServiceTags: toStrings(check.ServiceTags),
    Type: textToByteString(check.Type),
    ExposedPort: 0n,
    Definition: toDefinitionStruct(check.Definition),
    CreateIndex: BigInt(check.CreateIndex),
    ModifyIndex: BigInt(check.ModifyIndex),
  });
}

/** The zero values of an external check's definition. */
const EMPTY_DEFINITION: Readonly<Record<string, GoValue>> = {
  Interval: '0s',
  Timeout: '0s',
  DeregisterCriticalServiceAfter: '0s',
  HTTP: '',
  Header: new GoMap(new Map(), true),
  Method: '',
  Body: '',
  TLSServerName: '',
  TLSSkipVerify: false,
  TCP: '',
  TCPUseTLS: false,
  UDP: '',
  GRPC: '',
  OSService: '',
  GRPCUseTLS: false,
};

/** The definition is stored as it was registered. Like Go's decoder, this ignores the case of field names. */
function toDefinitionStruct(definition: TemplateCheck['Definition']): GoStruct {
  const registered = new Map(Object.entries(definition).map(([name, value]) => [name.toLowerCase(), value]));
  const convert = (value: unknown, zero: GoValue): GoValue => {
    if (typeof value !== typeof zero || value === null) return zero;
    if (typeof value === 'string') return textToByteString(value);
    if (typeof value === 'boolean') return value;
    return toMap(value as Record<string, unknown>, (values) => toStrings([values].flat().map(String)), null);
  };
  const fields = Object.entries(EMPTY_DEFINITION).map(
    ([name, zero]) => [name, convert(registered.get(name.toLowerCase()), zero)] as const,
  );
  return new GoStruct('api.HealthCheckDefinition', new Map(fields));
}
