/** Recovers the scope flags of a preset's role from its permissions. The store does not record them. */
import { unescape as decodeName } from 'node:querystring';
import { byteStringToUtf8, prefixEnd } from '../../../core/util/bytes.ts';
import { quoteShellWord } from '../../../core/util/shell-words.ts';
import type { Permission } from '../../../core/wire/messages.ts';
import type { Scope } from '../../../model/access/presets.ts';
import { NODES_PREFIX } from '../../../model/fleet/node-record.ts';
import { DEFAULT_ROOTS } from '../../../model/fleet/records.ts';
import { SYSTEM_PREFIX } from '../../../model/prefixes.ts';

/** For a preset that covers the catalog. Returns undefined if the role no longer covers any service. */
export function inferScope(permissions: readonly Permission[]): Scope | undefined {
  const prefixes = permissions.flatMap(({ key, range_end }) =>
    range_end === prefixEnd(key) ? byteStringToUtf8(key) : [],
  );
  const listEndings = (root: string): string[] =>
    prefixes.flatMap((prefix) => (prefix.startsWith(root) ? prefix.slice(root.length) : []));
  // `--service` covers every layout, whereas `--prefix` may name a part of one.
  const services = listEndings(DEFAULT_ROOTS[0]!).filter((ending) =>
    DEFAULT_ROOTS.every((root) => prefixes.includes(root + ending)),
  );
  if (services.length === 0) return undefined;
  const layouts = new Set(DEFAULT_ROOTS.flatMap((root) => services.map((ending) => root + ending)));
  const nodes = listEndings(NODES_PREFIX);
  const isLimited = (endings: readonly string[]): boolean => endings.length > 0 && !endings.includes('');
  return {
    prefix: prefixes.filter((prefix) => !prefix.startsWith(SYSTEM_PREFIX) && !layouts.has(prefix)),
    ...(isLimited(services) && { service: services.map(toName) }),
    ...(isLimited(nodes) && { node: nodes.map((ending) => decodeName(toName(ending))) }),
  };
}

const toName = (ending: string): string => ending.replace(/\/$/, '');

export function formatScopeFlags(scope: Scope): string[] {
  return (['prefix', 'service', 'node'] as const).flatMap((flag) =>
    (scope[flag] ?? []).map((value) => `--${flag} ${quoteShellWord(value)}`),
  );
}
