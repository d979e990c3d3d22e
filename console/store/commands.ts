/** Formats the console's key operations as shell commands and TypeScript client code. */
import { shellWord } from '../../core/util/shell-words.ts';
import { type Bytes, fromText, toPath, toText } from './bytes.ts';
import { session } from './session.ts';

export interface Commands {
  readonly rosterctl: string;
  readonly curl: string;
  readonly TypeScript: string;
}

/** Quotes a key or value for a shell. */
export function quoted(bytes: Bytes): string {
  return shellWord(
    toText(bytes) ?? bytes.replace(/[\x80-\xff]/g, (byte) => String.fromCharCode(0xdc00 + byte.charCodeAt(0))),
  );
}

/** Formats a key or value as a TypeScript expression. */
export function literal(bytes: Bytes): string {
  const text = toText(bytes);
  return text === undefined ? `Buffer.from('${btoa(bytes)}', 'base64')` : JSON.stringify(text);
}

/** `parts` are flags and quoted arguments. Both rosterctl and curl prompt for the user's password. */
export function rosterctl(...parts: readonly string[]): string {
  const endpoint = location.protocol === 'https:' ? location.origin : location.host;
  const user = session.value?.user ?? undefined;
  return ['rosterctl', '--endpoints', endpoint, ...(user === undefined ? [] : ['--user', quoted(user)]), ...parts].join(
    ' ',
  );
}

function curl(key: Bytes, query: string, ...flags: readonly string[]): string {
  const user = session.value?.user ?? undefined;
  const url = quoted(`${location.origin}/kv/${toPath(key)}${query}`);
  return ['curl', ...(user === undefined ? [] : ['-u', quoted(user)]), ...flags, url].join(' ');
}

/** Inserts `--` if a key or value starts with a hyphen and could be mistaken for a flag. */
function words(...all: readonly Bytes[]): string {
  return [...(all.some((bytes) => bytes.startsWith('-')) ? ['--'] : []), ...all.map(quoted)].join(' ');
}

/** A nonzero `revision` reads the key as of that revision. */
export function readCommands(key: Bytes, revision = 0): Commands {
  const at = revision > 0;
  return {
    rosterctl: rosterctl('get', ...(at ? ['--rev', String(revision)] : []), words(key)),
    curl: curl(key, at ? `?rev=${revision}` : ''),
    TypeScript: at
      ? `await client.range({ key: keyBytes(${literal(key)}), revision: ${revision} });`
      : `await client.get(${literal(key)});`,
  };
}

export function rangeCommands(prefix: Bytes): Commands {
  return {
    rosterctl: rosterctl('get', '--prefix', words(prefix)),
    curl: curl(prefix, '?prefix'),
    TypeScript: `await client.getPrefix(${literal(prefix)});`,
  };
}

/** Commands that export the keys to a file. */
export function exportCommands(prefix: Bytes): Commands {
  return {
    ...rangeCommands(prefix),
    rosterctl: rosterctl('export', ...(prefix === '' ? [] : ['--prefix', quoted(prefix)]), '> keys.json'),
  };
}

/** `from` is the start revision; 0 starts at the current revision. */
export function watchCommands(prefix: Bytes, from: number): Commands {
  const at = from > 0;
  return {
    rosterctl: rosterctl('watch', '--prefix', ...(at ? ['--rev', String(from)] : []), words(prefix)),
    curl: curl(prefix, `?watch&prefix${at ? `&rev=${from}` : ''}`, '-N'),
    TypeScript: `for await (const item of client.watch(${literal(prefix)}, { prefix: true${
      at ? `, start_revision: ${from}` : ''
    } })) console.log(item);`,
  };
}

/**
 * The write is conditional on `modRevision`; 0 means that the key must not exist. `reason` is recorded in the history.
 */
export function saveCommands(key: Bytes, value: Bytes, modRevision: number, reason = ''): Commands {
  const { flags, header, options } = reasonIn(reason);
  return {
    rosterctl: rosterctl(...flags, 'put', words(key, value)),
    curl: curl(key, '', '-X PUT', `-H ${conditionOf(modRevision)}`, ...header, '--data-raw', quoted(value)),
    TypeScript: `await client.put(${literal(key)}, ${literal(value)}${options});`,
  };
}

export function deleteCommands(key: Bytes, modRevision: number, reason = ''): Commands {
  const { flags, header, options } = reasonIn(reason);
  return {
    rosterctl: rosterctl(...flags, 'del', words(key)),
    curl: curl(key, '', '-X DELETE', `-H ${conditionOf(modRevision)}`, ...header),
    TypeScript: `await client.delete(${literal(key)}${options});`,
  };
}

function reasonIn(reason: string): { flags: string[]; header: string[]; options: string } {
  if (reason === '') return { flags: [], header: [], options: '' };
  return {
    flags: ['-m', quoted(fromText(reason))],
    header: [`-H 'x-roster-reason: ${encodeURIComponent(reason).replaceAll("'", '%27')}'`],
    options: `, { reason: ${JSON.stringify(reason)} }`,
  };
}

/** Commands that delete all keys under the prefix. */
export function deleteRangeCommands(prefix: Bytes): Commands {
  return {
    rosterctl: rosterctl('del', '--prefix', words(prefix)),
    curl: curl(prefix, '?prefix', '-X DELETE'),
    TypeScript: `await client.delete(${literal(prefix)}, { prefix: true });`,
  };
}

function conditionOf(modRevision: number): string {
  return modRevision === 0 ? "'If-None-Match: *'" : `'If-Match: "${modRevision}"'`;
}
