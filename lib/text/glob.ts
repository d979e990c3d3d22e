/**
 * Globs that follow Go's path.Match, as in confd's `gets` and `getvs`: `*` and `?` never match a slash, `[a-z]` and
 * `[^a-z]` are classes, and a backslash escapes. Matching never backtracks over more than one star, so no pattern is
 * pathologically slow.
 */

type Token =
  | { kind: 'star' }
  | { kind: 'any' }
  | { kind: 'literal'; char: string }
  | { kind: 'class'; negated: boolean; ranges: readonly (readonly [number, number])[] };
type Step = Exclude<Token, { kind: 'star' }>;
/** A run of single-character steps, optionally after a star. */
interface Chunk {
  star: boolean;
  steps: readonly Step[];
}

/** One path segment of a glob: a literal string or a predicate on the name. */
export type SegmentMatch = string | ((name: string) => boolean);

/** A compiled pattern. */
export interface Glob {
  readonly pattern: string;
  /** The leading segments without special characters, as a path: `/a/b` for `/a/b/*`, '' for `/*`. */
  readonly directory: string;
  /** Matchers for the segments after `directory`; undefined if a class could match a slash. */
  readonly segments: readonly SegmentMatch[] | undefined;
  match(path: string): boolean;
}

/** The pattern is malformed (Go's ErrBadPattern). */
export class BadPatternError extends Error {
  override name = 'BadPatternError';
  constructor(pattern: string) {
    super(`syntax error in pattern ${JSON.stringify(pattern)}`);
  }
}

function parseClass(chars: readonly string[], from: number, pattern: string): { token: Token; next: number } {
  let at = from;
  const negated = chars[at] === '^';
  if (negated) at++;
  const ranges: [number, number][] = [];
  const readCodePoint = (): number => {
    const char = chars[at];
    if (char === undefined || char === '-' || char === ']') throw new BadPatternError(pattern);
    if (char === '\\') at++;
    const literal = chars[at++];
    if (literal === undefined || at >= chars.length) throw new BadPatternError(pattern);
    return literal.codePointAt(0)!;
  };
  for (;;) {
    if (chars[at] === ']' && ranges.length > 0) return { token: { kind: 'class', negated, ranges }, next: at + 1 };
    const low = readCodePoint();
    let high = low;
    if (chars[at] === '-') {
      at++;
      high = readCodePoint();
    }
    ranges.push([low, high]);
  }
}

function tokenize(pattern: string): Token[] {
  const chars = [...pattern];
  const tokens: Token[] = [];
  for (let at = 0; at < chars.length;) {
    const char = chars[at++]!;
    if (char === '*') {
      if (tokens.at(-1)?.kind !== 'star') tokens.push({ kind: 'star' });
    } else if (char === '?') tokens.push({ kind: 'any' });
    else if (char === '[') {
      const { token, next } = parseClass(chars, at, pattern);
      tokens.push(token);
      at = next;
    } else if (char === '\\') {
      const literal = chars[at++];
      if (literal === undefined) throw new BadPatternError(pattern);
      tokens.push({ kind: 'literal', char: literal });
    } else tokens.push({ kind: 'literal', char });
  }
  return tokens;
}

function toChunks(tokens: readonly Token[]): Chunk[] {
  const chunks: Chunk[] = [];
  let steps: Step[] = [];
  let star = false;
  for (const token of tokens) {
    if (token.kind === 'star') {
      if (star || steps.length > 0) chunks.push({ star, steps });
      star = true;
      steps = [];
    } else steps.push(token);
  }
  if (star || steps.length > 0) chunks.push({ star, steps });
  return chunks;
}

function measureCodePoint(text: string, at: number): number {
  return text.codePointAt(at)! > 0xffff ? 2 : 1;
}

/** Returns the position in `text` after all steps have matched from `at`, or -1. */
function matchSteps(steps: readonly Step[], text: string, at: number): number {
  let position = at;
  for (const step of steps) {
    if (position >= text.length) return -1;
    if (step.kind === 'literal') {
      if (!text.startsWith(step.char, position)) return -1;
      position += step.char.length;
      continue;
    }
    const code = text.codePointAt(position)!;
    if (step.kind === 'any') {
      if (code === 0x2f) return -1;
    } else if (step.ranges.some(([low, high]) => low <= code && code <= high) === step.negated) return -1;
    position += code > 0xffff ? 2 : 1;
  }
  return position;
}

/** Go's algorithm: each chunk matches at the earliest position that its star allows, and is not reconsidered. */
function matchChunks(chunks: readonly Chunk[], text: string): boolean {
  let position = 0;
  for (let i = 0; i < chunks.length; i++) {
    const { star, steps } = chunks[i]!;
    const last = i === chunks.length - 1;
    if (star && steps.length === 0) return !text.includes('/', position);
    let end = matchSteps(steps, text, position);
    let found = end >= 0 && (!last || end === text.length);
    for (let at = position; star && !found && at < text.length && text[at] !== '/';) {
      at += measureCodePoint(text, at);
      end = matchSteps(steps, text, at);
      found = end >= 0 && (!last || end === text.length);
    }
    if (!found) return false;
    position = end;
  }
  return position === text.length;
}

function splitSegments(tokens: readonly Token[]): Token[][] {
  const segments: Token[][] = [[]];
  for (const token of tokens) {
    if (token.kind === 'literal' && token.char === '/') segments.push([]);
    else segments.at(-1)!.push(token);
  }
  return segments;
}

function toLiteral(tokens: readonly Token[]): string | undefined {
  let text = '';
  for (const token of tokens) {
    if (token.kind !== 'literal') return undefined;
    text += token.char;
  }
  return text;
}

/** Limit on cached patterns. The cache is cleared when it is full. */
export const GLOB_CACHE_MAX = 4_096;
const cache = new Map<string, Glob>();

/** Compiles a pattern or returns it from the cache. Throws {@link BadPatternError}. */
export function compileGlob(pattern: string): Glob {
  const cached = cache.get(pattern);
  if (cached !== undefined) return cached;
  const tokens = tokenize(pattern);
  const chunks = toChunks(tokens);
  const parts = splitSegments(tokens);
  // parts[0] is the text before the first slash, empty for an absolute pattern.
  let literal = 1;
  let directory = '';
  while (literal < parts.length - 1) {
    const text = toLiteral(parts[literal]!);
    if (text === undefined) break;
    directory += `/${text}`;
    literal++;
  }
  const segments = tokens.some((token) => token.kind === 'class')
    ? undefined
    : parts.slice(literal).map((part): SegmentMatch => {
        const text = toLiteral(part);
        if (text !== undefined) return text;
        const segmentChunks = toChunks(part);
        return (name) => matchChunks(segmentChunks, name);
      });
  const glob: Glob = { pattern, directory, segments, match: (path) => matchChunks(chunks, path) };
  if (cache.size >= GLOB_CACHE_MAX) cache.clear();
  cache.set(pattern, glob);
  return glob;
}
