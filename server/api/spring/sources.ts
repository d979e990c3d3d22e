/** Reads all keys of a configuration at a single revision. */

import { estimateTxnReadBytes } from '../../../core/apply/read-cost.ts';
import { RosterError } from '../../../core/errors.ts';
import { byteStringToUtf8, prefixEnd, utf8ToByteString } from '../../../core/util/bytes.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { RangeRequest, TxnRequest } from '../../../core/wire/messages.ts';
import { listSchemaLayers } from '../../../model/schemas/schema.ts';
import { badRequest, HttpError } from '../kv/errors.ts';
import type { RpcContext } from '../rpc/context.ts';
import { CHUNK_LIMITS } from '../rpc/read-pacer.ts';
import type { ConfigAddress } from './address.ts';
import type { Work } from './work-queue.ts';

/** Size limits for a configuration, which is built in memory. */
const VALUE_BYTES_MAX = 8 * 2 ** 20;
const NAME_BYTES_MAX = 8 * 2 ** 20;
export const KEYS_MAX = 100_000;
/** Matches the default operation limit of the transaction that checks permissions. */
const PREFIXES_MAX = 128;
/** Name of the configuration shared by all applications. */
const SHARED_APP = 'application';

/** The keys under one prefix. */
export interface PropertySource {
  readonly prefix: string;
  readonly values: ReadonlyMap<string, Uint8Array>;
}

export interface PropertySources {
  readonly revision: number;
  /** The first source that defines a name wins. Empty sources are omitted. */
  readonly sources: readonly PropertySource[];
}

/** Returns the prefixes in descending order of precedence. As in Spring, a profile takes precedence over a label. */
export function listPrefixes(address: ConfigAddress): string[] {
  const directories = [...listLabelPrefixes(address), '/config/'];
  const names = [...new Set([...splitList(address.app), SHARED_APP])];
  const suffixes = [...new Set([...address.profiles.toReversed().map((profile) => `,${profile}`), ''])];
  if (directories.length * names.length * suffixes.length * (address.isTyped ? 2 : 1) > PREFIXES_MAX) {
    throw badRequest(
      'BadPath',
      `the request needs more than ${PREFIXES_MAX} prefixes`,
      'List fewer applications, profiles or labels.',
    );
  }
  const prefixes = suffixes.flatMap((suffix) =>
    directories.flatMap((directory) => names.map((name) => `${directory}${name}${suffix}/`)),
  );
  return address.isTyped ? [...prefixes, ...listSchemaLayers(prefixes.toReversed())] : prefixes;
}

export const listLabelPrefixes = ({ label = '' }: ConfigAddress): string[] =>
  splitList(label).map((name) => `/config/${name}/`);

const splitList = (text: string): string[] => [...new Set(text.split(',').reverse())].filter(Boolean);

/** Estimates the memory needed for the keys without reading them. */
export function estimateBytes({ machine }: RpcContext, prefixes: readonly string[]): number {
  const success = prefixes.map((prefix) => ({ request_range: buildPrefixRange(prefix) }));
  return estimateTxnReadBytes(machine.store, { ...createDefaultMessage(TxnRequest), success });
}

/** Reads at the store's revision as of the first step. Does not check permissions. */
export function* readSources({ machine }: RpcContext, prefixes: readonly string[]): Work<PropertySources> {
  const { revision } = machine.store;
  const readers = prefixes.map((prefix) => orThrow(machine.rangeReader(buildPrefixRange(prefix))));
  const limitError = (limit: string) =>
    configTooLargeError(`the configuration under ${prefixes.join(' and ')} exceeds the limit of ${limit}`);
  try {
    if (readers.reduce((sum, { count }) => sum + count, 0) > KEYS_MAX) throw limitError(`${KEYS_MAX} keys`);
    const sources: PropertySource[] = [];
    let [nameBytes, valueBytes] = [0, 0];
    for (const [index, reader] of readers.entries()) {
      const prefix = prefixes[index]!;
      const prefixBytes = Buffer.byteLength(prefix);
      const values = new Map<string, Uint8Array>();
      while (!reader.done) {
        for (const { key, value } of orThrow(reader.step(CHUNK_LIMITS))) {
          nameBytes += key.length - prefixBytes;
          valueBytes += value.length;
          values.set(byteStringToUtf8(key.slice(prefixBytes)), value);
        }
        if (nameBytes > NAME_BYTES_MAX) throw limitError(`${NAME_BYTES_MAX / 2 ** 20} MiB of names`);
        if (valueBytes > VALUE_BYTES_MAX) throw limitError(`${VALUE_BYTES_MAX / 2 ** 20} MiB of values`);
        yield;
      }
      if (values.size > 0) sources.push({ prefix, values });
    }
    return { revision, sources };
  } finally {
    for (const { pinned } of readers) pinned.release();
  }
}

export function buildPrefixRange(prefix: string): RangeRequest {
  const key = utf8ToByteString(prefix);
  return { ...createDefaultMessage(RangeRequest), key, range_end: prefixEnd(key) };
}

function orThrow<T>(result: T | RosterError): T {
  if (result instanceof RosterError) throw result;
  return result;
}

export function configTooLargeError(text: string): HttpError {
  return new HttpError(text, {
    status: 413,
    code: 'TooLarge',
    hint: 'Split the configuration, or read its keys through /kv/.',
  });
}
