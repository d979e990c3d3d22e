/** An instance as Go templates see it: consul-template's `HealthService`, extended with Roster's fields. */

import { GoList, GoStruct } from '../../../lib/go-template/values.ts';
import { textToByteString } from '../../../lib/text/byte-text.ts';
import { type InstanceView, readConsulId, type ServiceSummary } from '../sources/services.ts';
import { createStruct, toAddressMap, toCheckStruct, toStringMap, toTags } from './consul-structs.ts';
import { type FieldReaders, LazyFields } from './lazy-fields.ts';

const TYPE = '*dependency.HealthService';

/** Returning empty tags instead of failing could filter out every instance. */
function requireDetails<T extends Pick<InstanceView, 'detailsError'>>(subject: T): T {
  if (subject.detailsError !== undefined) throw subject.detailsError;
  return subject;
}

const FIELDS: FieldReaders<InstanceView> = {
  ID: ({ id }) => textToByteString(id),
  Name: ({ name }) => textToByteString(name),
  Node: ({ node }) => textToByteString(node),
  IP: ({ ip }) => ip,
  Port: ({ port }) => BigInt(port),
  Protocol: (instance) => requireDetails(instance).protocol,
  Endpoint: ({ endpoint }) => endpoint,
  Weight: ({ weight }) => BigInt(weight),
  Zone: (instance) => textToByteString(requireDetails(instance).zone),
  Tags: (instance) => toTags(requireDetails(instance).tags),
  Attrs: (instance) => toStringMap(requireDetails(instance).attrs),
  State: ({ state }) => state,
  Held: ({ held }) => held,
  Address: ({ ip }) => ip,
  NodeAddress: ({ entry }) => textToByteString(entry.readNode().Address),
  NodeMeta: ({ entry }) => toStringMap(entry.readNode().Meta),
  NodeTaggedAddresses: ({ entry }) => toStringMap(entry.readNode().TaggedAddresses),
  ServiceMeta: (instance) => toStringMap(requireDetails(instance).consul?.meta ?? instance.attrs),
  Status: ({ status }) => status,
  Weights: ({ weight, consul }) =>
    createStruct('api.AgentWeights', { Passing: BigInt(weight), Warning: BigInt(consul?.warningWeight ?? 1) }),
  NodeID: ({ entry }) => textToByteString(entry.readNode().ID),
  ServiceTaggedAddresses: (instance) => toAddressMap(requireDetails(instance).entry.readService().TaggedAddresses),
  Checks: (instance) => new GoList('[]interface {}', requireDetails(instance).entry.readChecks().map(toCheckStruct)),
};

/** Checks contain revisions, so printing them would reload a service whenever an instance is registered again. */
const PRINTED_FIELDS = Object.keys(FIELDS).filter((name) => name !== 'Checks');

const CONSUL_FIELDS: FieldReaders<InstanceView> = {
  ...FIELDS,
  ID: (instance) => textToByteString(readConsulId(instance)),
  Address: ({ entry }) => textToByteString(entry.readService().Address),
  Status: ({ entry }) => entry.readStatus(),
};

const PRINTED_CONSUL_FIELDS = [
  'Node',
  'NodeID',
  'NodeAddress',
  'NodeTaggedAddresses',
  'NodeMeta',
  'ServiceMeta',
  'Address',
  'ServiceTaggedAddresses',
  'ID',
  'Name',
  'Tags',
  'Checks',
  'Status',
  'Port',
  'Weights',
];

/** The output of `toJSON` includes these, so removing one would change users' files. */
const PRINTED_ROSTER_FIELDS = ['IP', 'Protocol', 'Endpoint', 'Weight', 'Zone', 'Attrs', 'State', 'Held'];
const PRINTED_DIALECT_FIELDS = [...PRINTED_CONSUL_FIELDS, ...PRINTED_ROSTER_FIELDS];

export const toInstanceStruct = (instance: InstanceView): GoStruct =>
  new GoStruct(TYPE, new LazyFields(instance, FIELDS, PRINTED_FIELDS));

/** Prints and encodes consul-template's fields in their order, followed by Roster's. */
export const toConsulInstanceStruct = (instance: InstanceView): GoStruct =>
  new GoStruct(TYPE, new LazyFields(instance, CONSUL_FIELDS, PRINTED_DIALECT_FIELDS));

const SUMMARY_FIELDS: FieldReaders<ServiceSummary> = {
  Name: ({ name }) => textToByteString(name),
  Tags: (summary) => toTags(requireDetails(summary).tags),
};

export const toSummaryStruct = (summary: ServiceSummary): GoStruct =>
  new GoStruct('*dependency.CatalogSnippet', new LazyFields(summary, SUMMARY_FIELDS), textToByteString(summary.name));
