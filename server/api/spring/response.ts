/** Renders a configuration response: the property sources, a merged document, or a single value. */

import { createHash, type Hash } from 'node:crypto';
import { SchemaError } from '../../../lib/formats/schema/schema.ts';
import { applyTypes } from '../../../lib/formats/schema/typing.ts';
import type { Directory } from '../../../model/config/tree.ts';
import {
  type TextChunks,
  writeJson,
  writeProperties,
  writePropertySources,
  writeYaml,
} from '../../../model/config/writers.ts';
import { KEY_SYNTAX, SCHEMAS_PREFIX } from '../../../model/schemas/schema.ts';
import { badRequest, HttpError } from '../kv/errors.ts';
import type { ConfigAddress, SpringFormat } from './address.ts';
import { resolvePlaceholders } from './placeholders.ts';
import { buildTree, mergeSources, type Properties, type Property, readProperties, toValues } from './properties.ts';
import {
  configTooLargeError,
  listLabelPrefixes,
  listPrefixes,
  type PropertySource,
  type PropertySources,
} from './sources.ts';
import type { Work } from './work-queue.ts';

export interface ConfigResponse {
  readonly type: string;
  /** Changes when the configuration values change, but not when unrelated keys do. */
  readonly etag: string;
  readonly body: Uint8Array;
  readonly revision: number;
}

export interface RenderOptions {
  readonly acceptsEnvironment: boolean;
  readonly resolvesPlaceholders: boolean;
  /** Whether a label without keys is an error. */
  readonly requiresLabel: boolean;
}

/** The media type that Spring clients accept. Values may omit their origin. */
export const ENVIRONMENT_MEDIA_TYPE = 'application/vnd.spring-cloud.config-server.v2+json';
/** Escaping and indentation can make the body several times larger than its keys and values. */
const BODY_BYTES_MAX = 64 * 2 ** 20;
const CHUNK_CHARS = 64 * 1024;

export function* renderResponse(
  address: ConfigAddress,
  read: PropertySources,
  options: RenderOptions,
): Work<ConfigResponse> {
  const { form } = address;
  const { sources, revision } = read;
  if (options.requiresLabel) checkLabel(address, sources);
  if (form.kind === 'value') return renderValue(form.name, read);
  if (form.kind === 'environment') return yield* renderEnvironment(address, read, options);
  const { chunks, etag } = yield* encode(yield* prepareDocument(address, form.format, sources, options));
  const type = form.format === 'json' ? 'application/json' : 'text/plain; charset=utf-8';
  return { type, etag, body: Buffer.concat(chunks), revision };
}

/** Spring's client tries its next label only after a 404. */
function checkLabel(address: ConfigAddress, sources: readonly PropertySource[]): void {
  const labelDirectories = listLabelPrefixes(address);
  const unlabeled = listPrefixes({ ...address, label: undefined });
  const isLabeled = ({ prefix }: PropertySource): boolean =>
    !unlabeled.includes(prefix) && labelDirectories.some((directory) => prefix.startsWith(directory));
  if (labelDirectories.length === 0 || sources.some(isLabeled)) return;
  throw new HttpError(`no such label: ${address.label!}`, {
    status: 404,
    code: 'KeyNotFound',
    hint: `Omit the label, or add keys for this application under ${labelDirectories.join(' or ')}.`,
  });
}

function* prepareDocument(
  address: ConfigAddress,
  format: SpringFormat,
  all: readonly PropertySource[],
  options: RenderOptions,
): Work<TextChunks> {
  const sources = all.filter(({ prefix }) => !prefix.startsWith(SCHEMAS_PREFIX));
  // JSON is read by applications in any language, so it uses the merge rule of `client.config` instead of Spring's.
  const properties = yield* format === 'json' ? concatenate(sources.toReversed()) : mergeSources(sources);
  const rawValues = yield* toValues(properties);
  const values = options.resolvesPlaceholders ? yield* resolvePlaceholders(rawValues) : rawValues;
  if (format === 'properties') return writeProperties(values);
  const tree = yield* buildTree(properties, values);
  if (address.isTyped) yield* applySchemas(tree, address, all);
  return format === 'yaml' ? writeYaml(tree) : appendNewline(writeJson(tree));
}

function* concatenate(sources: readonly PropertySource[]): Work<Property[]> {
  const layers: Property[][] = [];
  for (const source of sources) layers.push(yield* readProperties(source));
  return layers.flat();
}

function* applySchemas(
  tree: Directory<string>,
  address: ConfigAddress,
  sources: readonly PropertySource[],
): Work<void> {
  const layers = listPrefixes(address)
    .filter((prefix) => prefix.startsWith(SCHEMAS_PREFIX))
    .map((prefix) => {
      const stored = sources.find((source) => source.prefix === prefix)?.values ?? [];
      return {
        prefix,
        values: Object.fromEntries(Array.from(stored, ([key, value]) => [key, Buffer.from(value).toString()])),
      };
    });
  try {
    yield* applyTypes(tree, layers, KEY_SYNTAX);
  } catch (error) {
    if (!(error instanceof SchemaError)) throw error;
    throw badRequest('BadParameter', error.message, 'Set a schema with rosterctl config schema, or omit ?typed.');
  }
}

function* appendNewline(pieces: TextChunks): TextChunks {
  yield* pieces;
  yield '\n';
}

function* renderEnvironment(
  { app, profiles, label }: ConfigAddress,
  { sources, revision }: PropertySources,
  { acceptsEnvironment }: RenderOptions,
): Work<ConfigResponse> {
  const named = new Map<string, Properties>();
  for (const source of sources) named.set(source.prefix, yield* toValues(yield* readProperties(source)));
  // The ETag excludes the version, which also changes with unrelated keys.
  const { chunks, etag } = yield* encode(writePropertySources(named));
  // Spring's server joins all profiles into one string.
  const head = { name: app, profiles: [profiles.join(',')], label: label ?? null, version: `${revision}`, state: null };
  const start = `${JSON.stringify(head).slice(0, -1)},"propertySources":`;
  const body = Buffer.concat([Buffer.from(start), ...chunks, Buffer.from('}\n')]);
  return { type: acceptsEnvironment ? ENVIRONMENT_MEDIA_TYPE : 'application/json', etag: `W/${etag}`, body, revision };
}

function renderValue(name: string, { sources, revision }: PropertySources): ConfigResponse {
  const source = sources.find(({ values }) => values.has(name));
  if (source === undefined) {
    throw new HttpError(`configuration key ${name} not found`, {
      status: 404,
      code: 'KeyNotFound',
      hint: 'Use a key name relative to the application prefix, such as db/host.',
    });
  }
  const body = source.values.get(name)!;
  return { type: 'application/octet-stream', etag: formatEtag(createHash('sha256').update(body)), body, revision };
}

function* encode(pieces: Iterable<string>): Work<{ chunks: Buffer[]; etag: string }> {
  const hash = createHash('sha256');
  const chunks: Buffer[] = [];
  let bytes = 0;
  let text = '';
  const flush = () => {
    const chunk = Buffer.from(text);
    text = '';
    bytes += chunk.length;
    if (bytes > BODY_BYTES_MAX)
      throw configTooLargeError(`the response exceeds the ${BODY_BYTES_MAX / 2 ** 20} MiB limit`);
    hash.update(chunk);
    chunks.push(chunk);
  };
  for (const piece of pieces) {
    text += piece;
    if (text.length < CHUNK_CHARS) continue;
    flush();
    yield;
  }
  flush();
  return { chunks, etag: formatEtag(hash) };
}

const formatEtag = (hash: Hash): string => `"${hash.digest('base64url').slice(0, 22)}"`;
