/**
 * Encodes DNS records. Encoding dominates response time, so a service's records are cached until the service changes.
 */
import { isIPv4 } from 'node:net';
import { type Answer, encode } from 'dns-packet';
import { crc32 } from '../../../core/util/crc32.ts';
import { computeConsulStatus } from '../../../model/services/consul-view.ts';
import { type Instance, parseWeightAttribute } from '../../../model/services/instance.ts';
import { addressToHex } from '../../catalog/address-hex.ts';
import { PRIORITY_DEFAULT, parsePriority, toUint16 } from '../../catalog/priority.ts';

/** How long resolvers may cache an answer, including a negative answer. */
export const TTL_SECONDS = 1;
const HEADER_BYTES = 12;
/** Compression pointer to the question name, which follows the header. */
const QUESTION_NAME = Buffer.from([0xc0, HEADER_BYTES]);
/** Maximum size of one string in a TXT record. */
const TXT_STRING_BYTES_MAX = 255;
/** Maximum total size of the strings in a TXT record: half of the largest DNS message. */
const TXT_BYTES_MAX = 32 * 1024;

/** A record's type and data. */
export type RecordData = {
  [Kind in Answer['type']]: Extract<Answer, { type: Kind }> extends { data: infer Data }
    ? { type: Kind; data: Data }
    : never;
}[Answer['type']];

/** Encodes a record for the name in the question, or for `owner`. */
export function encodeRecord(data: RecordData, owner?: string): Buffer {
  const record = { name: owner ?? '.', ttl: TTL_SECONDS, class: 'IN', ...data } as Answer;
  const bytes = encode({ answers: [record] }).subarray(HEADER_BYTES);
  // Replace the one-byte root name with a pointer to the question name.
  return owner === undefined ? Buffer.concat([QUESTION_NAME, bytes.subarray(1)]) : bytes;
}

export const toAddressType = (ip: string): 'A' | 'AAAA' => (isIPv4(ip) ? 'A' : 'AAAA');
export const encodeAddress = (ip: string, owner?: string): Buffer =>
  encodeRecord({ type: toAddressType(ip), data: ip }, owner);

/** Encodes one TXT record per entry. As in Consul, if the key starts with `rfc1035-`, only the value is included. */
export function encodeNodeMeta(meta: Readonly<Record<string, string>>): Buffer[] {
  return Object.entries(meta).map(([key, value]) => {
    const text = Buffer.from(/^rfc1035-/i.test(key) ? value : `${key}=${value}`);
    const data = Array.from({ length: Math.ceil(text.length / TXT_STRING_BYTES_MAX) || 1 }, (_, i) =>
      text.subarray(i * TXT_STRING_BYTES_MAX, (i + 1) * TXT_STRING_BYTES_MAX),
    );
    return encodeRecord({ type: 'TXT', data: data.slice(0, TXT_BYTES_MAX / TXT_STRING_BYTES_MAX) });
  });
}

/** An instance with its encoded records. */
export interface EncodedInstance {
  /** The SRV target: the registered host name, or a name for the IP address. */
  readonly target: string;
  readonly isHostname: boolean;
  /** `answer` is for the name in the question, `glue` for `target`. Undefined if the host name is unresolved. */
  readonly address: { readonly type: 'A' | 'AAAA'; readonly answer: Buffer; readonly glue: Buffer } | undefined;
  readonly srv: Buffer | undefined;
  readonly txt: Buffer;
  readonly priority: number;
  readonly weight: number;
  /** True if the instance's passing weight is 0, regardless of any warning status. */
  readonly hasZeroWeight: boolean;
  /** Stable hash of the endpoint, identical on every agent. */
  readonly hash: number;
}

export class RecordCache {
  readonly #domain: string;
  readonly #endpoints = new WeakMap<Instance, EncodedInstance>();

  constructor(domain: string) {
    this.#domain = domain;
  }

  get(instance: Instance): EncodedInstance {
    let endpoint = this.#endpoints.get(instance);
    if (endpoint === undefined) {
      endpoint = this.#encode(instance);
      this.#endpoints.set(instance, endpoint);
    }
    return endpoint;
  }

  #encode(instance: Instance): EncodedInstance {
    const { id, ip, port, consul } = instance;
    const target = consul?.hostname ?? `${addressToHex(ip)}.addr.${this.#domain}`;
    // Metadata has no effect on Consul's DNS.
    const priority = instance.consul ? PRIORITY_DEFAULT : parsePriority(instance);
    const weight = computeWeight(instance);
    // Consul also lists instances without a port.
    const hasSrv = port !== 0 || consul !== undefined;
    return {
      target,
      isHostname: consul?.hostname !== undefined,
      address: consul?.isUnresolved
        ? undefined
        : { type: toAddressType(ip), answer: encodeAddress(ip), glue: encodeAddress(ip, target) },
      srv: hasSrv
        ? encodeRecord({ type: 'SRV', data: { priority, weight: toUint16(weight, 1), port, target } })
        : undefined,
      txt: encodeRecord({ type: 'TXT', data: buildTxtStrings(instance) }),
      priority,
      weight,
      hasZeroWeight: getPassingWeight(instance) === 0,
      hash: crc32(Buffer.from(`${id} ${target}`)),
    };
  }
}

const getPassingWeight = ({ consul, attrs, weight }: Instance): number =>
  consul?.isUnresolved ? parseWeightAttribute(attrs) : weight;

function computeWeight(instance: Instance): number {
  const { consul } = instance;
  const passing = getPassingWeight(instance);
  // A warning status must not route traffic to an instance whose weight an operator has set to 0.
  return consul && passing > 0 && computeConsulStatus(instance) === 'warning' ? consul.warningWeight : passing;
}

/** Formats the ID, tags and attributes as `name=value` strings, as in DNS-based service discovery (RFC 6763). */
function buildTxtStrings({ id, tags, attrs }: Instance): string[] {
  const pairs = [
    `id=${id}`,
    ...tags.map((tag) => `tag=${tag}`),
    ...Object.entries(attrs).map((pair) => pair.join('=')),
  ];
  const fitting: string[] = [];
  let room = TXT_BYTES_MAX;
  for (const text of pairs) {
    const bytes = Buffer.byteLength(text);
    if (bytes > TXT_STRING_BYTES_MAX) continue;
    room -= 1 + bytes;
    if (room < 0) break;
    fitting.push(text);
  }
  // A TXT record must contain at least one string (RFC 1035, 3.3.14).
  return fitting.length === 0 ? [''] : fitting;
}
