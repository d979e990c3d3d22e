/**
 * Searches keys and values for words or a regular expression at a single revision, and streams the matches as JSON
 * lines. Requires read permission on the entire range.
 */
import type { Hono } from 'hono';
import type { RosterError } from '../../core/errors.ts';
import { rpcs } from '../../core/rpc/table.ts';
import { type ByteString, prefixEnd, toByteString } from '../../core/util/bytes.ts';
import { createDefaultMessage } from '../../core/wire/binary.ts';
import * as m from '../../core/wire/messages.ts';
import type { LocalRpcClient } from '../../lib/grpc/call/local-rpc-client.ts';
import type { Responder, StreamMethod } from '../../lib/grpc/call/service.ts';
import { HttpCall } from '../api/http/http-call.ts';
import { StreamingBody } from '../api/http/streaming-body.ts';
import { type Matcher, type MatchSpan, RegexSearchPool } from './regex-search.ts';

/** The search stops after this many matches. */
export const MATCHES_MAX = 500;
/** Characters of a value shown before and after a match. */
const CONTEXT_CHARS = 40;
const QUERY_CHARS_MAX = 1000;
const WORDS_MAX = 20;
const TOO_MANY_SEARCHES = 'too many concurrent regular expression searches: wait a moment and try again';

/**
 * Serves `/search?q=TEXT&in=keys|values|both&regex&prefix=BASE64`. Every word must appear in the key or the value, in
 * any order. Quoted words match as a phrase.
 */
export function mountSearch(app: Hono, own: LocalRpcClient): void {
  const range = own.stream(rpcs.rangeStream);
  const expressions = new RegexSearchPool();
  app.get('/search', (c) => {
    const query = c.req.query('q') ?? '';
    if (query === '' || query.length > QUERY_CHARS_MAX) {
      return c.json({ error: `the search query (q) must be 1 to ${QUERY_CHARS_MAX} characters long` }, 400);
    }
    const isExpression = c.req.query('regex') !== undefined;
    const syntaxError = isExpression ? validateExpression(query) : undefined;
    if (syntaxError !== undefined) return c.json({ error: syntaxError, code: 'BadExpression' }, 400);
    const prefix = toByteString(Buffer.from(c.req.query('prefix') ?? '', 'base64'));
    const words = isExpression ? [] : splitWords(query);
    if (words.length > WORDS_MAX)
      return c.json({ error: `the search query (q) is limited to ${WORDS_MAX} words` }, 400);
    const expression = isExpression ? expressions.search(query) : undefined;
    if (isExpression && expression === undefined)
      return c.json({ error: TOO_MANY_SEARCHES, code: 'TooManySearches' }, 429);
    const matchers = expression === undefined ? words.map((word) => new WordMatcher(word)) : [expression];
    const search = new Search(matchers, c.req.query('in') ?? 'both');
    search.run(range, new HttpCall(c), prefix);
    return new Response(search.body.stream, { headers: { 'Content-Type': 'application/x-ndjson' } });
  });
}

type RangeStream = StreamMethod<m.RangeRequest, m.RangeStreamResponse>;

function splitWords(query: string): string[] {
  const words = Array.from(query.matchAll(/"([^"]+)"|\S+/g), ([word, quoted]) => quoted ?? word);
  return words.length === 0 ? [query] : [...new Set(words)];
}

function validateExpression(source: string): string | undefined {
  try {
    new RegExp(source, 'iu');
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}

class Search implements Responder<m.RangeStreamResponse> {
  readonly body = new StreamingBody();
  onDrain: (() => void) | undefined;
  /** A key-value pair matches only if every matcher finds a match. */
  readonly #matchers: readonly Matcher[];
  readonly #scope: string;
  #cancel: () => void = () => {};
  #matchCount = 0;
  #searchedKeyCount = 0;
  /** Promise chain that processes chunks sequentially. */
  #pendingChunks: Promise<void> = Promise.resolve();
  #finished = false;

  constructor(matchers: readonly Matcher[], scope: string) {
    this.#matchers = matchers;
    this.#scope = scope;
    this.body.onDisconnect = () => this.#onDisconnect();
    this.body.onDrain = () => this.onDrain?.();
  }

  run(method: RangeStream, call: HttpCall, prefix: ByteString): void {
    const handler = method.open(call, this);
    this.#cancel = () => handler.cancel();
    call.onCancel(() => this.#onDisconnect());
    if (this.#finished) return;
    const key = prefix === '' ? '\0' : prefix;
    handler.message({
      ...createDefaultMessage(m.RangeRequest),
      key,
      range_end: prefixEnd(prefix),
      keys_only: this.#scope === 'keys',
    });
    handler.halfClose();
  }

  /** Applies backpressure until this chunk has been searched. */
  send(response: m.RangeStreamResponse): boolean {
    const kvs = response.range_response?.kvs ?? [];
    if (kvs.length === 0) return true;
    this.#pendingChunks = this.#pendingChunks
      .then(() => this.#search(kvs))
      .then(
        () => {
          if (!this.#finished && !this.body.isFull) this.onDrain?.();
        },
        (error: Error) => {
          this.#cancel();
          this.#finish({ error: error.message });
        },
      );
    return false;
  }

  end(error?: RosterError): void {
    void this.#pendingChunks.then(() => this.#finish(error === undefined ? { more: false } : { error: error.message }));
  }

  async #search(kvs: readonly m.KeyValue[]): Promise<void> {
    if (this.#finished) return;
    const keys = this.#scope === 'values' ? [] : kvs.map(({ key }) => decodeKey(key));
    const values = this.#scope === 'keys' ? [] : kvs.map(({ value }) => Buffer.from(value).toString('utf8'));
    const found: { inKeys: readonly MatchSpan[]; inValues: readonly MatchSpan[] }[] = [];
    for (const matcher of this.#matchers) {
      found.push({
        inKeys: keys.length === 0 ? [] : await matcher.find(keys),
        inValues: values.length === 0 ? [] : await matcher.find(values),
      });
    }
    if (this.#finished) return;
    this.#searchedKeyCount += kvs.length;
    let lines = '';
    for (const [i, kv] of kvs.entries()) {
      if (!found.every(({ inKeys, inValues }) => (inKeys[i] ?? inValues[i]) !== undefined)) continue;
      const match = found.find(({ inValues }) => inValues[i] !== undefined)?.inValues[i];
      const [at, length] = match ?? [0, 0];
      const from = Math.max(0, at - CONTEXT_CHARS);
      lines += `${JSON.stringify({
        key: Buffer.from(kv.key, 'latin1').toString('base64'),
        ...(match === undefined
          ? {}
          : {
              before: values[i]!.slice(from, at),
              match: values[i]!.slice(at, at + length),
              after: values[i]!.slice(at + length, at + length + CONTEXT_CHARS),
            }),
      })}\n`;
      if (++this.#matchCount === MATCHES_MAX) break;
    }
    this.body.write(lines);
    if (this.#matchCount < MATCHES_MAX) return;
    this.#cancel();
    this.#finish({ more: true });
  }

  #onDisconnect(): void {
    if (this.#finished) return;
    this.#cancel();
    this.#finish({});
  }

  #finish(summary: object): void {
    if (this.#finished) return;
    this.#finished = true;
    this.body.write(`${JSON.stringify({ ...summary, searched: this.#searchedKeyCount })}\n`);
    this.body.end();
    for (const matcher of this.#matchers) matcher.close();
  }
}

function decodeKey(key: ByteString): string {
  return Buffer.from(key, 'latin1').toString('utf8');
}

/** Case-insensitive substring matcher. */
class WordMatcher implements Matcher {
  readonly #needle: string;

  constructor(text: string) {
    this.#needle = text.toLowerCase();
  }

  find(texts: readonly string[]): readonly MatchSpan[] {
    return texts.map((text) => {
      const at = text.toLowerCase().indexOf(this.#needle);
      return at < 0 ? undefined : [at, this.#needle.length];
    });
  }

  close(): void {}
}
