/** Finds the request headers that Caddyfile directives set or remove. */
import { ANY_HEADER } from '../common/header-aliases.ts';

/** The header follows an optional matcher. */
const RULE = /\b(?:request_header|header_up)[ \t]+(?:(?:[@/]\S*|\*)[ \t]+)?[-+?>]?(\S+)/g;
/** On one line, or in a block. `FROM>TO` renames a header. */
const COPIES = /\bcopy_headers\b([^{\n]*(?:\{[^}]*)?)/g;

export function listRequestHeaders(text: string): string[] {
  const code = text.replace(/^[ \t]*#.*|["`]/gm, '');
  return [
    ...[...code.matchAll(RULE)].map(([, name]) => name!),
    ...[...code.matchAll(COPIES)].flatMap(([, names]) => names!.replace(/#.*/g, '').match(/[^\s{>]+/g) ?? []),
    ...(/^[ \t]*import\s/m.test(code) ? [ANY_HEADER] : []),
  ];
}
