/** Node details exposed to discovery clients, taken from the agent's record or from an agentless registration. */
import { InvalidRecord, parseObject } from '../invalid-record.ts';
import { isObject, isOptionalString, isRecordOf, isString } from '../json.ts';
import { type CheckResult, parseCheckResults } from '../services/check-result.ts';
import { isHostname } from '../services/consul-details.ts';
import { isInstanceAddress } from '../services/ip-address.ts';

/** Consul's limits on node metadata. */
export const NODE_META_PAIRS_MAX = 64;
const META_KEY = /^[\w-]{1,128}$/;
const META_VALUE_CHARS_MAX = 512;

type StringMap = Readonly<Record<string, string>>;

export interface NodeDetails {
  /** An IP address, or the host name of an external node. Undefined if the agent has no reachable address. */
  readonly address?: string | undefined;
  readonly meta: StringMap;
  readonly checks: readonly CheckResult[];
  /** The node is listed under the service `consul`. */
  readonly isServer?: true | undefined;
  /** The agent's `--datacenter`. */
  readonly datacenter?: string | undefined;
  /** External nodes only, like `taggedAddresses`. */
  readonly id?: string | undefined;
  readonly taggedAddresses?: StringMap | undefined;
}

export const isNodeAddress = (text: string): boolean => isInstanceAddress(text) || isHostname(text);
export const isDatacenterName = (text: string): boolean => /^[\w-]{1,63}$/.test(text);

/** Returns undefined for malformed details, which do not invalidate the node record. */
export function parseNodeDetails(value: unknown): NodeDetails | undefined {
  if (!isObject(value)) return undefined;
  const { address, meta = {}, id, taggedAddresses } = value;
  const checks = parseCheckResults(value.checks ?? []);
  if (address !== undefined && !(isString(address) && isNodeAddress(address))) return undefined;
  if (!isStringMap(meta) || !isOptionalString(id) || checks === undefined) return undefined;
  if (taggedAddresses !== undefined && !isStringMap(taggedAddresses)) return undefined;
  const datacenter = isString(value.datacenter) && isDatacenterName(value.datacenter) ? value.datacenter : undefined;
  return { address, meta, checks, isServer: value.isServer === true || undefined, datacenter, id, taggedAddresses };
}

export function parseExternalNode(text: string): NodeDetails | undefined {
  const fields = parseObject(text);
  return fields instanceof InvalidRecord ? undefined : parseNodeDetails(fields);
}

export function serializeExternalNode({ id, address, taggedAddresses, meta, checks }: NodeDetails): string {
  return JSON.stringify({ id, address, taggedAddresses, meta, checks });
}

/** Returns the reason why this metadata is invalid for an agent, or undefined if it is valid. */
export function validateNodeMeta(meta: StringMap): string | undefined {
  const pairs = Object.entries(meta);
  if (pairs.length > NODE_META_PAIRS_MAX) return `Node metadata is limited to ${NODE_META_PAIRS_MAX} pairs`;
  if (!pairs.every(([key]) => META_KEY.test(key))) return 'A key must have 1 to 128 letters, digits, "_" or "-"';
  const isTooLong = pairs.some(([, value]) => value.length > META_VALUE_CHARS_MAX);
  return isTooLong ? `A value is limited to ${META_VALUE_CHARS_MAX} characters` : undefined;
}

const isStringMap = (value: unknown): value is StringMap => isRecordOf(value, isString);
