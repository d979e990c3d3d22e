import type { Bytes } from './bytes.ts';
import { ResponseError, send } from './session.ts';

export interface SearchMatch {
  readonly key: Bytes;
  /** Excerpt of the value around the match. Undefined if only the key matches. */
  readonly value: { readonly before: string; readonly match: string; readonly after: string } | undefined;
}

export interface SearchOptions {
  readonly text: string;
  readonly where: string;
  readonly isExpression: boolean;
  /** Limits the search to keys with this prefix. */
  readonly prefix: Bytes;
}

export interface SearchSummary {
  readonly searched: number;
  /** Whether the server truncated the results. */
  readonly more: boolean;
}

/** Streams matches to `onFound` as the server finds them. Rejects with a ResponseError on failure. */
export async function search(
  { text, where, isExpression, prefix }: SearchOptions,
  signal: AbortSignal,
  onFound: (found: readonly SearchMatch[]) => void,
): Promise<SearchSummary> {
  const query = new URLSearchParams({
    q: text,
    in: where,
    prefix: btoa(prefix),
    ...(isExpression ? { regex: '' } : {}),
  });
  const response = await send(`/search?${query}`, { signal });
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  let end: SearchSummary = { searched: 0, more: false };
  for (;;) {
    const { value, done } = await reader.read();
    if (done) return end;
    const lines = (rest + value).split('\n');
    rest = lines.pop()!;
    const found: SearchMatch[] = [];
    for (const line of lines) {
      const entry = JSON.parse(line) as Line;
      if (entry.error !== undefined) throw new ResponseError(response.status, { error: entry.error });
      if (entry.key === undefined) end = { searched: entry.searched ?? 0, more: entry.more === true };
      else found.push({ key: atob(entry.key), value: toExcerpt(entry) });
    }
    if (found.length > 0) onFound(found);
  }
}

interface Line {
  readonly key?: string;
  readonly before?: string;
  readonly match?: string;
  readonly after?: string;
  readonly searched?: number;
  readonly more?: boolean;
  readonly error?: string;
}

function toExcerpt({ before = '', match, after = '' }: Line): SearchMatch['value'] {
  return match === undefined ? undefined : { before, match, after };
}
