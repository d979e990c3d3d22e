/** Formats the console's key operations as shell commands and TypeScript client code. */
import { quoteShellWord } from '../../core/util/shell-words.ts';
import { type Bytes, fromText, toPath, toText } from './bytes.ts';
import { session } from './session.ts';

export interface Commands {
  readonly rosterctl: string;
  readonly curl: string;
  readonly TypeScript: string;
}

/** Quotes a key or value for a shell. */
export function quoteForShell(bytes: Bytes): string {
  return quoteShellWord(
    toText(bytes) ?? bytes.replace(/[\x80-\xff]/g, (byte) => String.fromCharCode(0xdc00 + byte.charCodeAt(0))),
  );
}

/** Formats a key or value as a TypeScript expression. */
export function toTypeScriptLiteral(bytes: Bytes): string {
  const text = toText(bytes);
  return text === undefined ? `Buffer.from('${btoa(bytes)}', 'base64')` : JSON.stringify(text);
}

/** `parts` are flags and quoted arguments. Both rosterctl and curl prompt for the user's password. */
export function formatRosterctlCommand(...parts: readonly string[]): string {
  const endpoint = location.protocol === 'https:' ? location.origin : location.host;
  const user = session.value?.user ?? undefined;
  return [
    'rosterctl',
    '--endpoints',
    endpoint,
    ...(user === undefined ? [] : ['--user', quoteForShell(user)]),
    ...parts,
  ].join(' ');
}

function formatCurlCommand(key: Bytes, query: string, ...flags: readonly string[]): string {
  const user = session.value?.user ?? undefined;
  const url = quoteForShell(`${location.origin}/kv/${toPath(key)}${query}`);
  return ['curl', ...(user === undefined ? [] : ['-u', quoteForShell(user)]), ...flags, url].join(' ');
}

/** Inserts `--` if a key or value starts with a hyphen and could be mistaken for a flag. */
function formatArgs(...all: readonly Bytes[]): string {
  return [...(all.some((bytes) => bytes.startsWith('-')) ? ['--'] : []), ...all.map(quoteForShell)].join(' ');
}

/** A nonzero `revision` reads the key as of that revision. */
export function formatReadCommands(key: Bytes, revision = 0): Commands {
  const hasRevision = revision > 0;
  return {
    rosterctl: formatRosterctlCommand('get', ...(hasRevision ? ['--rev', String(revision)] : []), formatArgs(key)),
    curl: formatCurlCommand(key, hasRevision ? `?rev=${revision}` : ''),
    TypeScript: hasRevision
      ? `await client.range({ key: keyBytes(${toTypeScriptLiteral(key)}), revision: ${revision} });`
      : `await client.get(${toTypeScriptLiteral(key)});`,
  };
}

export function formatRangeCommands(prefix: Bytes): Commands {
  return {
    rosterctl: formatRosterctlCommand('get', '--prefix', formatArgs(prefix)),
    curl: formatCurlCommand(prefix, '?prefix'),
    TypeScript: `await client.getPrefix(${toTypeScriptLiteral(prefix)});`,
  };
}

/** Commands that export the keys to a file. */
export function formatExportCommands(prefix: Bytes): Commands {
  return {
    ...formatRangeCommands(prefix),
    rosterctl: formatRosterctlCommand(
      'export',
      ...(prefix === '' ? [] : ['--prefix', quoteForShell(prefix)]),
      '> keys.json',
    ),
  };
}

/** `from` is the start revision; 0 starts at the current revision. */
export function formatWatchCommands(prefix: Bytes, from: number): Commands {
  const hasRevision = from > 0;
  return {
    rosterctl: formatRosterctlCommand(
      'watch',
      '--prefix',
      ...(hasRevision ? ['--rev', String(from)] : []),
      formatArgs(prefix),
    ),
    curl: formatCurlCommand(prefix, `?watch&prefix${hasRevision ? `&rev=${from}` : ''}`, '-N'),
    TypeScript: `for await (const item of client.watch(${toTypeScriptLiteral(prefix)}, { prefix: true${
      hasRevision ? `, start_revision: ${from}` : ''
    } })) console.log(item);`,
  };
}

/**
 * The write is conditional on `modRevision`; 0 means that the key must not exist. `reason` is recorded in the history.
 */
export function formatSaveCommands(
  key: Bytes,
  value: Bytes,
  modRevision: number,
  reason = '',
  lease?: string,
): Commands {
  const id = lease === undefined ? undefined : BigInt(lease).toString(16);
  const { flags, header, options } = formatReason(reason, id === undefined ? [] : [`lease: 0x${id}n`]);
  return {
    rosterctl: formatRosterctlCommand(...flags, id === undefined ? 'put' : `put --lease ${id}`, formatArgs(key, value)),
    curl: formatCurlCommand(
      key,
      id === undefined ? '' : `?lease=${id}`,
      '-X PUT',
      `-H ${formatPrecondition(modRevision)}`,
      ...header,
      '--data-raw',
      quoteForShell(value),
    ),
    TypeScript: `await client.put(${toTypeScriptLiteral(key)}, ${toTypeScriptLiteral(value)}${options});`,
  };
}

export function formatDeleteCommands(key: Bytes, modRevision: number, reason = ''): Commands {
  const { flags, header, options } = formatReason(reason);
  return {
    rosterctl: formatRosterctlCommand(...flags, 'del', formatArgs(key)),
    curl: formatCurlCommand(key, '', '-X DELETE', `-H ${formatPrecondition(modRevision)}`, ...header),
    TypeScript: `await client.delete(${toTypeScriptLiteral(key)}${options});`,
  };
}

function formatReason(
  reason: string,
  otherOptions: readonly string[] = [],
): { flags: string[]; header: string[]; options: string } {
  const fields = reason === '' ? otherOptions : [...otherOptions, `reason: ${JSON.stringify(reason)}`];
  const options = fields.length === 0 ? '' : `, { ${fields.join(', ')} }`;
  if (reason === '') return { flags: [], header: [], options };
  return {
    flags: ['-m', quoteForShell(fromText(reason))],
    header: [`-H 'x-roster-reason: ${encodeURIComponent(reason).replaceAll("'", '%27')}'`],
    options,
  };
}

function formatPrecondition(modRevision: number): string {
  return modRevision === 0 ? "'If-None-Match: *'" : `'If-Match: "${modRevision}"'`;
}
