/**
 * Searches keys and values for words or a regular expression at a single revision, and streams the matches as JSON
 * lines. Requires read permission on the entire range.
 */
import type { Hono } from 'hono';
import type { RosterError } from '../../core/errors.ts';
import { rpcs } from '../../core/rpc/table.ts';
import { type ByteString, prefixEnd, toByteString } from '../../core/util/bytes.ts';
import { defaults } from '../../core/wire/binary.ts';
import * as m from '../../core/wire/messages.ts';
import type { OwnRpcs } from '../../lib/grpc/call/own-rpcs.ts';
import type { Responder, StreamMethod } from '../../lib/grpc/call/service.ts';
import { HttpCall } from '../api/http/http-call.ts';
import { TextBody } from '../api/http/text-body.ts';
import { Expressions, type Finder, type Place } from './expressions.ts';

/** The search stops after this many matches. */
export const MATCHES_MAX = 500;
/** Characters of a value shown before and after a match. */
const AROUND = 40;
const QUERY_CHARS_MAX = 1000;
const WORDS_MAX = 20;
const TOO_MANY = 'too many concurrent regular expression searches: wait a moment and try again';

/**
 * Serves `/search?q=TEXT&in=keys|values|both&regex&prefix=BASE64`. Every word must appear in the key or the value, in
 * any order. Quoted words match as a phrase.
 */
export function mountSearch(app: Hono, own: OwnRpcs): void {
  const range = own.stream(rpcs.rangeStream);
  const expressions = new Expressions();
  app.get('/search', (c) => {
    const query = c.req.query('q') ?? '';
    if (query === '' || query.length > QUERY_CHARS_MAX) {
      return c.json({ error: `the search query (q) must be 1 to ${QUERY_CHARS_MAX} characters long` }, 400);
    }
    const isExpression = c.req.query('regex') !== undefined;
    const wrong = isExpression ? expressionError(query) : undefined;
    if (wrong !== undefined) return c.json({ error: wrong, code: 'BadExpression' }, 400);
    const prefix = toByteString(Buffer.from(c.req.query('prefix') ?? '', 'base64'));
    const words = isExpression ? [] : wordsOf(query);
    if (words.length > WORDS_MAX)
      return c.json({ error: `the search query (q) is limited to ${WORDS_MAX} words` }, 400);
    const expression = isExpression ? expressions.search(query) : undefined;
    if (isExpression && expression === undefined) return c.json({ error: TOO_MANY, code: 'TooManySearches' }, 429);
    const finders = expression === undefined ? words.map((word) => new Word(word)) : [expression];
    const search = new Search(finders, c.req.query('in') ?? 'both');
    search.run(range, new HttpCall(c), prefix);
    return new Response(search.body.stream, { headers: { 'Content-Type': 'application/x-ndjson' } });
  });
}

type RangeStream = StreamMethod<m.RangeRequest, m.RangeStreamResponse>;

function wordsOf(query: string): string[] {
  const words = Array.from(query.matchAll(/"([^"]+)"|\S+/g), ([word, quoted]) => quoted ?? word);
  return words.length === 0 ? [query] : [...new Set(words)];
}

function expressionError(source: string): string | undefined {
  try {
    new RegExp(source, 'iu');
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}

class Search implements Responder<m.RangeStreamResponse> {
  readonly body = new TextBody();
  onDrain: (() => void) | undefined;
  /** A key-value pair matches only if every matcher finds a match. */
  readonly #finders: readonly Finder[];
  readonly #in: string;
  #cancel: () => void = () => {};
  #matches = 0;
  #searched = 0;
  /** Promise chain that processes chunks sequentially. */
  #last: Promise<void> = Promise.resolve();
  #over = false;

  constructor(finders: readonly Finder[], where: string) {
    this.#finders = finders;
    this.#in = where;
    this.body.onLeave = () => this.#leave();
    this.body.onDrain = () => this.onDrain?.();
  }

  run(method: RangeStream, call: HttpCall, prefix: ByteString): void {
    const handler = method.open(call, this);
    this.#cancel = () => handler.cancel();
    call.onCancel(() => this.#leave());
    if (this.#over) return;
    const key = prefix === '' ? '\0' : prefix;
    handler.message({ ...defaults(m.RangeRequest), key, range_end: prefixEnd(prefix), keys_only: this.#in === 'keys' });
    handler.halfClose();
  }

  /** Applies backpressure until this chunk has been searched. */
  send(response: m.RangeStreamResponse): boolean {
    const kvs = response.range_response?.kvs ?? [];
    if (kvs.length === 0) return true;
    this.#last = this.#last
      .then(() => this.#search(kvs))
      .then(
        () => {
          if (!this.#over && !this.body.full) this.onDrain?.();
        },
        (error: Error) => {
          this.#cancel();
          this.#finish({ error: error.message });
        },
      );
    return false;
  }

  end(error?: RosterError): void {
    void this.#last.then(() => this.#finish(error === undefined ? { more: false } : { error: error.message }));
  }

  async #search(kvs: readonly m.KeyValue[]): Promise<void> {
    if (this.#over) return;
    const keys = this.#in === 'values' ? [] : kvs.map(({ key }) => textOf(key));
    const values = this.#in === 'keys' ? [] : kvs.map(({ value }) => Buffer.from(value).toString('utf8'));
    const found: { inKeys: readonly Place[]; inValues: readonly Place[] }[] = [];
    for (const finder of this.#finders) {
      found.push({
        inKeys: keys.length === 0 ? [] : await finder.find(keys),
        inValues: values.length === 0 ? [] : await finder.find(values),
      });
    }
    if (this.#over) return;
    this.#searched += kvs.length;
    let lines = '';
    for (const [i, kv] of kvs.entries()) {
      if (!found.every(({ inKeys, inValues }) => (inKeys[i] ?? inValues[i]) !== undefined)) continue;
      const place = found.find(({ inValues }) => inValues[i] !== undefined)?.inValues[i];
      const [at, length] = place ?? [0, 0];
      const from = Math.max(0, at - AROUND);
      lines += `${JSON.stringify({
        key: Buffer.from(kv.key, 'latin1').toString('base64'),
        ...(place === undefined
          ? {}
          : {
              before: values[i]!.slice(from, at),
              match: values[i]!.slice(at, at + length),
              after: values[i]!.slice(at + length, at + length + AROUND),
            }),
      })}\n`;
      if (++this.#matches === MATCHES_MAX) break;
    }
    this.body.write(lines);
    if (this.#matches < MATCHES_MAX) return;
    this.#cancel();
    this.#finish({ more: true });
  }

  #leave(): void {
    if (this.#over) return;
    this.#cancel();
    this.#finish({});
  }

  #finish(summary: object): void {
    if (this.#over) return;
    this.#over = true;
    this.body.write(`${JSON.stringify({ ...summary, searched: this.#searched })}\n`);
    this.body.end();
    for (const finder of this.#finders) finder.close();
  }
}

function textOf(key: ByteString): string {
  return Buffer.from(key, 'latin1').toString('utf8');
}

/** Case-insensitive substring matcher. */
class Word implements Finder {
  readonly #wanted: string;

  constructor(text: string) {
    this.#wanted = text.toLowerCase();
  }

  find(texts: readonly string[]): readonly Place[] {
    return texts.map((text) => {
      const at = text.toLowerCase().indexOf(this.#wanted);
      return at < 0 ? undefined : [at, this.#wanted.length];
    });
  }

  close(): void {}
}
