/**
 * Encodes DNS records. Those of a service are encoded once and kept as long as the service is unchanged, because encoding
 * takes most of the time of an answer.
 */
import { isIPv4 } from 'node:net';
import { type Answer, encode } from 'dns-packet';
import type { Instance } from '../../model/services/instance.ts';
import { addressHex } from './address-hex.ts';

/** How long resolvers may cache an answer, also a negative one. */
export const TTL_SECONDS = 1;
const HEADER_BYTES = 12;
/** Refers to the name in the question, which follows the header. */
const QUESTION_NAME = Buffer.from([0xc0, HEADER_BYTES]);
/** Limit on one text of a TXT record, in bytes. */
const TEXT_BYTES_MAX = 255;
/** Limit on all texts of a TXT record, in bytes: half of the largest DNS message. */
const TXT_BYTES_MAX = 32 * 1024;
const PRIORITY_DEFAULT = 1;

/** The type of a record and its content. */
export type RecordData = {
  [Kind in Answer['type']]: Extract<Answer, { type: Kind }> extends { data: infer Data }
    ? { type: Kind; data: Data }
    : never;
}[Answer['type']];

/** Encodes a record for the name in the question, or for `owner`. */
export function encodeRecord(data: RecordData, owner?: string): Buffer {
  const record = { name: owner ?? '.', ttl: TTL_SECONDS, class: 'IN', ...data } as Answer;
  const bytes = encode({ answers: [record] }).subarray(HEADER_BYTES);
  // The root name is a single byte, which is replaced.
  return owner === undefined ? Buffer.concat([QUESTION_NAME, bytes.subarray(1)]) : bytes;
}

/** The records of one service. */
export interface ServiceRecords {
  /** A or AAAA, and the type that it has. */
  readonly address: Buffer;
  readonly addressType: 'A' | 'AAAA';
  readonly srv: Buffer;
  readonly txt: Buffer;
  /** The address of the target of `srv`. */
  readonly target: Buffer;
}

export class RecordCache {
  readonly #domain: string;
  readonly #records = new WeakMap<Instance, ServiceRecords>();

  constructor(domain: string) {
    this.#domain = domain;
  }

  of(instance: Instance): ServiceRecords {
    let records = this.#records.get(instance);
    if (records === undefined) {
      records = this.#encode(instance);
      this.#records.set(instance, records);
    }
    return records;
  }

  #encode(instance: Instance): ServiceRecords {
    const { ip, port, weight } = instance;
    const target = `${addressHex(ip)}.addr.${this.#domain}`;
    const addressType = isIPv4(ip) ? 'A' : 'AAAA';
    const priority = priorityOf(instance);
    return {
      address: encodeRecord({ type: addressType, data: ip }),
      addressType,
      srv: encodeRecord({ type: 'SRV', data: { priority, weight: uint16(weight, 1), port, target } }),
      txt: encodeRecord({ type: 'TXT', data: texts(instance) }),
      target: encodeRecord({ type: addressType, data: ip }, target),
    };
  }
}

/** Returns the attribute `priority`. Clients use the services with the lowest one, while these can be reached. */
export function priorityOf({ attrs }: Pick<Instance, 'attrs'>): number {
  return uint16(attrs.priority, PRIORITY_DEFAULT);
}

/** The id, tags and attributes as `name=value`, as in DNS-based service discovery (RFC 6763). */
function texts({ id, tags, attrs }: Instance): string[] {
  const pairs = [
    `id=${id}`,
    ...tags.map((tag) => `tag=${tag}`),
    ...Object.entries(attrs).map((pair) => pair.join('=')),
  ];
  const fitting: string[] = [];
  let room = TXT_BYTES_MAX;
  for (const text of pairs) {
    const bytes = Buffer.byteLength(text);
    if (bytes > TEXT_BYTES_MAX) continue;
    room -= 1 + bytes;
    if (room < 0) break;
    fitting.push(text);
  }
  // A TXT record has at least one text (RFC 1035, 3.3.14).
  return fitting.length === 0 ? [''] : fitting;
}

function uint16(value: number | string | undefined, otherwise: number): number {
  const number = Number(value ?? otherwise);
  return Number.isInteger(number) && number >= 0 ? Math.min(number, 65_535) : otherwise;
}
