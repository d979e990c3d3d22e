/** What is sent for a configuration: its sources, one document, or the value of one name. */
import { createHash, type Hash } from 'node:crypto';
import { HttpError } from '../kv/errors.ts';
import type { Address, DocumentFormat } from './address.ts';
import { type Pieces, writeJson, writeProperties, writePropertySources, writeYaml } from './documents.ts';
import { resolvePlaceholders } from './placeholders.ts';
import { buildTree, mergeSources, type Properties, readProperties, type Tree } from './properties.ts';
import { type Source, type Sources, tooLarge } from './sources.ts';
import type { Work } from './work-queue.ts';

export interface Answer {
  readonly type: string;
  /** Changes with the values, but not with other keys of the store. */
  readonly etag: string;
  readonly body: Uint8Array;
  readonly revision: number;
}

export interface AnswerOptions {
  readonly acceptsEnvironment: boolean;
  readonly resolvesPlaceholders: boolean;
}

/** What Spring's clients accept; the values need no origin. */
export const ENVIRONMENT = 'application/vnd.spring-cloud.config-server.v2+json';
/** Escapes and indentation multiply the size of the keys and values. */
const BODY_BYTES_MAX = 64 * 2 ** 20;
const CHUNK_CHARS = 64 * 1024;

export function* renderAnswer(address: Address, read: Sources, options: AnswerOptions): Work<Answer> {
  const { form } = address;
  const { sources, revision } = read;
  if (form.kind === 'value') return valueAnswer(form.name, read);
  if (form.kind === 'environment') return yield* renderEnvironment(address, read, options);
  const { chunks, etag } = yield* encode(yield* prepareDocument(form.format, sources, options));
  const type = form.format === 'json' ? 'application/json' : 'text/plain; charset=utf-8';
  return { type, etag, body: Buffer.concat(chunks), revision };
}

function* prepareDocument(format: DocumentFormat, sources: readonly Source[], options: AnswerOptions): Work<Pieces> {
  if (format === 'json') return endLine(writeJson(yield* mergeLikeClient(sources, options)));
  const merged = yield* mergeSources(sources);
  const properties = options.resolvesPlaceholders ? yield* resolvePlaceholders(merged) : merged;
  return format === 'yaml' ? writeYaml(yield* buildTree(properties)) : writeProperties(properties);
}

/** Applications in any language read JSON, so it has the merge rule of `client.config` instead of Spring's. */
function* mergeLikeClient(sources: readonly Source[], options: AnswerOptions): Work<Tree> {
  const names: string[] = [];
  const latest = new Map<string, string>();
  for (const source of sources.toReversed()) {
    for (const [name, value] of yield* readProperties(source)) {
      names.push(name);
      latest.set(name, value);
      yield;
    }
  }
  const values = options.resolvesPlaceholders ? yield* resolvePlaceholders(latest) : latest;
  return yield* buildTree(values, names);
}

function* endLine(pieces: Pieces): Pieces {
  yield* pieces;
  yield '\n';
}

function* renderEnvironment(
  { app, profiles, label }: Address,
  { sources, revision }: Sources,
  { acceptsEnvironment }: AnswerOptions,
): Work<Answer> {
  const named = new Map<string, Properties>();
  for (const source of sources) named.set(source.prefix, yield* readProperties(source));
  // The ETag leaves out the version, which other keys of the store change as well.
  const { chunks, etag } = yield* encode(writePropertySources(named));
  // Spring's server joins all profiles into one string.
  const head = { name: app, profiles: [profiles.join(',')], label: label ?? null, version: `${revision}`, state: null };
  const start = `${JSON.stringify(head).slice(0, -1)},"propertySources":`;
  const body = Buffer.concat([Buffer.from(start), ...chunks, Buffer.from('}\n')]);
  return { type: acceptsEnvironment ? ENVIRONMENT : 'application/json', etag: `W/${etag}`, body, revision };
}

function valueAnswer(name: string, { sources, revision }: Sources): Answer {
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
    if (bytes > BODY_BYTES_MAX) throw tooLarge(`the response exceeds the ${BODY_BYTES_MAX / 2 ** 20} MiB limit`);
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
