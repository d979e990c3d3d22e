/** Finds the request headers that HAProxy directives set or remove. */
import { ANY_HEADER } from '../common/header-aliases.ts';

const RULE = /\bhttp-request\s+(?:set|add|del|replace)-(?:header|value)\s+(\S+)/g;
const SETTING = /\b(?:http-send-name-header|unique-id-header|option\s+(?:forwardfor|originalto)\b.*\sheader)\s+(\S+)/g;
const COMPUTED = /\bhttp-request\s+(?:del-header\s+\S+\s+-m\s+(?!str\b)|lua\.|\w+-headers-bin)/;

export function listRequestHeaders(text: string): string[] {
  const code = text.replace(/^[ \t]*#.*|["']/gm, '');
  return [
    ...[RULE, SETTING].flatMap((pattern) => [...code.matchAll(pattern)].map(([, name]) => name!)),
    ...(/\boption\s+originalto\b/.test(code) ? ['X-Original-To'] : []),
    ...(COMPUTED.test(code) ? [ANY_HEADER] : []),
  ];
}
