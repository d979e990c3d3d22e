/** Reads the keys that a configuration consists of, all at one revision. */
import { GrpcStatus, RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { type ByteString, byteStringToUtf8, prefixEnd, utf8ToByteString } from '../../../core/util/bytes.ts';
import { defaults } from '../../../core/wire/binary.ts';
import { type KeyValue, RangeRequest } from '../../../core/wire/messages.ts';
import type { OwnRpcs } from '../../../grpc/call/own-rpcs.ts';
import { HttpError } from '../kv/errors.ts';
import type { KvCall } from '../kv/kv-call.ts';
import type { Address } from './address.ts';

/** Limit on the values of one answer, which is built in memory. */
const BYTES_MAX = 8 * 2 ** 20;
/** Applies to all applications. */
const SHARED = 'application';

/** The keys below one prefix. */
export interface Source {
  readonly prefix: string;
  readonly values: ReadonlyMap<string, Uint8Array>;
}

export interface Sources {
  readonly revision: number;
  /** The first that has a name decides. Those without keys are left out. */
  readonly sources: readonly Source[];
}

/** The prefixes, the one with the highest priority first. As in Spring, a profile counts more than a label. */
export function prefixesOf({ app, profiles, label }: Address): string[] {
  const folders = label === undefined ? ['/config/'] : [`/config/${label}/`, '/config/'];
  const apps = folders.flatMap((folder) => [...new Set([app, SHARED])].map((name) => folder + name));
  const suffixes = [...profiles.toReversed().map((profile) => `,${profile}`), ''];
  return [...new Set(suffixes)].flatMap((suffix) => apps.map((name) => `${name}${suffix}/`));
}

export async function readSources(own: OwnRpcs, call: KvCall, prefixes: readonly string[]): Promise<Sources> {
  const ranges = prefixes.map((prefix) => ({ request_range: rangeOf(prefix) }));
  const result = await own.ask(rpcs.txn, call, { success: ranges });
  if (result instanceof RosterError) {
    throw result.status === GrpcStatus.PERMISSION_DENIED ? await refusal(own, call, prefixes, result) : result;
  }
  const found = result.responses.map(({ response_range }, index) => {
    const prefix = prefixes[index]!;
    return { prefix, values: valuesOf(response_range!.kvs, utf8ToByteString(prefix)) };
  });
  const sources = found.filter(({ values }) => values.size > 0);
  const bytes = sources.flatMap(({ values }) => [...values.values()]).reduce((sum, { length }) => sum + length, 0);
  if (bytes > BYTES_MAX) throw tooLarge(prefixes);
  return { revision: result.header!.revision, sources };
}

export function rangeOf(prefix: string): RangeRequest {
  const key = utf8ToByteString(prefix);
  return { ...defaults(RangeRequest), key, range_end: prefixEnd(key) };
}

function valuesOf(kvs: readonly KeyValue[], prefix: ByteString): Map<string, Uint8Array> {
  return new Map(kvs.map(({ key, value }) => [byteStringToUtf8(key.slice(prefix.length)), value]));
}

/** Half a configuration would be worse than none, so the caller learns what it may not read. */
async function refusal(
  own: OwnRpcs,
  call: KvCall,
  prefixes: readonly string[],
  error: RosterError,
): Promise<RosterError> {
  for (const prefix of prefixes) {
    const result = await own.ask(rpcs.range, call, { ...rangeOf(prefix), count_only: true });
    if (!(result instanceof RosterError) || result.status !== GrpcStatus.PERMISSION_DENIED) continue;
    return new HttpError(`${error.message}: ${prefix}`, {
      status: 403,
      code: 'PermissionDenied',
      hint: `Ask for a role that may read ${prefix}: rosterctl role grant-permission ROLE read ${prefix} --prefix.`,
    });
  }
  return error;
}

function tooLarge(prefixes: readonly string[]): HttpError {
  return new HttpError(`the values below ${prefixes.join(' and ')} have more than ${BYTES_MAX / 2 ** 20} MiB`, {
    status: 413,
    code: 'TooLarge',
    hint: 'Read large values one by one: /kv/KEY.',
  });
}
