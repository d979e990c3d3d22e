/** Parses DNS queries and encodes responses that fit the client's size limit. */
import { decode, type OptAnswer, type Packet, type Question } from 'dns-packet';
import { PUBLIC_BYTES_MAX } from './udp-size.ts';
import type { DnsReply, Rcode } from './zone.ts';

/** Size limit for clients that do not advertise one (RFC 1035). */
const UDP_BYTES_DEFAULT = 512;
export const TCP_BYTES_MAX = 65_535;
const HEADER_BYTES = 12;
const OPT_BYTES = 11;
/** Larger length bytes are compression pointers. */
const LABEL_BYTES_MAX = 63;
/** Type and class, which follow the name in the question. */
const QUESTION_TAIL_BYTES = 4;

/** Flags in the third byte of the header. */
const RESPONSE_FLAG = 0x80;
const OPCODE_MASK = 0x78;
const AUTHORITATIVE_FLAG = 0x04;
const TRUNCATED_FLAG = 0x02;
const RECURSION_DESIRED_FLAG = 0x01;
const RCODES: Readonly<Record<Rcode | 'FORMERR' | 'NOTIMP', number>> = {
  NOERROR: 0,
  FORMERR: 1,
  SERVFAIL: 2,
  NXDOMAIN: 3,
  NOTIMP: 4,
  REFUSED: 5,
};
/** The upper bits of BADVERS (16), which are in the OPT record. */
const BADVERS_UPPER = 1;

export interface DnsQuery {
  /** The header and question as received. Responses echo them, preserving the case of the name. */
  readonly head: Buffer;
  readonly question: Question;
  /** Whether the query uses EDNS, in which case the response must too. */
  readonly edns: boolean;
  /** The largest response that the client accepts over UDP. */
  readonly udpBytes: number;
}

/**
 * Returns the parsed query, an error response if the query is rejected, or undefined if the packet should be dropped.
 */
export function parseQuery(bytes: Buffer): DnsQuery | Buffer | undefined {
  // Never reply to a response, or two servers could loop forever.
  if (bytes.length < HEADER_BYTES || (bytes[2]! & RESPONSE_FLAG) !== 0) return undefined;
  if ((bytes[2]! & OPCODE_MASK) !== 0) return encodeErrorResponse(bytes, 'NOTIMP');
  let packet: Packet;
  try {
    packet = decode(bytes);
  } catch {
    return encodeErrorResponse(bytes, 'FORMERR');
  }
  const [question, ...others] = packet.questions ?? [];
  const end = question === undefined ? undefined : findQuestionEnd(bytes);
  if (question === undefined || others.length > 0 || end === undefined) return encodeErrorResponse(bytes, 'FORMERR');
  const opt = packet.additionals?.find((record): record is OptAnswer => record.type === 'OPT');
  const udpBytes = Math.max(opt?.udpPayloadSize ?? 0, UDP_BYTES_DEFAULT);
  const query = { head: bytes.subarray(0, end), question, edns: opt !== undefined, udpBytes };
  return opt !== undefined && opt.ednsVersion > 0 ? encodeResponse(query, 0, 0, [[], [], []], BADVERS_UPPER) : query;
}

/** Omits records that do not fit. If any answers are omitted, sets the TC flag so that the client retries over TCP. */
export function encodeReply(query: DnsQuery, reply: DnsReply, bytesMax: number, client: string): Buffer {
  const { rcode, answers, authorities = [], additionals = [] } = reply;
  const flags = rcode === 'REFUSED' ? 0 : AUTHORITATIVE_FLAG;
  const room = bytesMax - query.head.length - (query.edns ? OPT_BYTES : 0);
  const spare = room - sumBytes(answers) - sumBytes(authorities);
  if (spare >= 0) {
    return encodeResponse(query, flags, RCODES[rcode], [
      answers,
      authorities,
      sumBytes(additionals) <= spare ? additionals : [],
    ]);
  }
  return encodeResponse(query, flags | TRUNCATED_FLAG, RCODES[rcode], [truncate(reply, room, client), [], []]);
}

const sumBytes = (records: readonly Buffer[]): number => records.reduce((sum, { length }) => sum + length, 0);

/**
 * A client that does not retry treats missing records as removed instances, so it must get the same subset every time.
 */
function truncate({ answers, rankFor }: DnsReply, bytesMax: number, client: string): Buffer[] {
  const kept = new Set<string>();
  let room = bytesMax;
  for (const record of rankFor?.(client) ?? answers) {
    room -= record.length;
    if (room < 0) break;
    kept.add(record.toString('latin1'));
  }
  return answers.filter((record) => kept.delete(record.toString('latin1')));
}

/** Encodes an empty, truncated response that makes the client retry over TCP. It is no larger than the query. */
export function encodeTruncatedReply(query: DnsQuery): Buffer {
  return encodeResponse(query, TRUNCATED_FLAG, 0, [[], [], []]);
}

function encodeResponse(
  { head, edns }: Pick<DnsQuery, 'head' | 'edns'>,
  flags: number,
  rcode: number,
  [answers, authorities, additionals]: readonly [readonly Buffer[], readonly Buffer[], readonly Buffer[]],
  extendedRcode = 0,
): Buffer {
  const opt = edns ? [encodeOptRecord(extendedRcode)] : [];
  const response = Buffer.concat([head, ...answers, ...authorities, ...additionals, ...opt]);
  response[2] = RESPONSE_FLAG | flags | (head[2]! & RECURSION_DESIRED_FLAG);
  response[3] = rcode;
  response.writeUInt16BE(answers.length, 6);
  response.writeUInt16BE(authorities.length, 8);
  response.writeUInt16BE(additionals.length + opt.length, 10);
  return response;
}

/** Layout: root name, type 41, this server's UDP payload size, extended RCODE, version 0, no flags, no options. */
function encodeOptRecord(extendedRcode: number): Buffer {
  return Buffer.from([0, 0, 41, PUBLIC_BYTES_MAX >> 8, PUBLIC_BYTES_MAX & 0xff, extendedRcode, 0, 0, 0, 0, 0]);
}

/**
 * Returns the end offset of the question, or undefined if its name uses a compression pointer, which no client sends.
 */
function findQuestionEnd(bytes: Buffer): number | undefined {
  let offset = HEADER_BYTES;
  for (let length = bytes[offset]; length !== 0; length = bytes[offset]) {
    if (length === undefined || length > LABEL_BYTES_MAX) return undefined;
    offset += 1 + length;
  }
  return offset + 1 + QUESTION_TAIL_BYTES;
}

function encodeErrorResponse(bytes: Buffer, rcode: 'FORMERR' | 'NOTIMP'): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  bytes.copy(header, 0, 0, 3);
  header[2] = RESPONSE_FLAG | (header[2]! & (OPCODE_MASK | RECURSION_DESIRED_FLAG));
  header[3] = RCODES[rcode];
  return header;
}
