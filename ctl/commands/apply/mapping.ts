/** Flags that control how files map to keys. Parsers are loaded on demand. */
import { type Command, Option } from 'commander';
import { type ByteString, byteStringToUtf8, utf8ToByteString } from '../../../core/util/bytes.ts';
import { detectFormat } from '../../../lib/formats/detect-format.ts';
import { DOCUMENT_SUFFIX, detectDocumentFormat } from '../../../lib/formats/documents/format.ts';
import { containsDamagedCiphertext, DAMAGED_REASON, trimEncryptedLine } from '../../../model/config/encrypted-value.ts';
import type { DesiredEntry } from '../../changes/changes.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import {
  addDirectoryFlags,
  type DirectoryFlags,
  KEYS_MAX,
  listFiles,
  type SourceFile,
  trimTrailingNewline,
} from './directory-reader.ts';
import type { WarningCallback } from './documents.ts';

const WARNINGS_SHOWN_MAX = 50;

export interface MappingFlags extends DirectoryFlags {
  lossless?: boolean;
  spring?: boolean;
  profiles?: string[];
  flatten?: boolean;
  trim?: boolean;
  all?: boolean;
}

interface Pair extends SourceFile {
  readonly key: ByteString;
}

export function addMappingFlags(command: Command): Command {
  const profiles = new Option('--profiles <list>', 'with --spring, the profiles to recognize in file names');
  command
    .option('--lossless', 'create one key per setting in YAML, JSON, TOML, .properties and .env files')
    .option('--spring', 'import a Spring Cloud Config repository with its applications and profiles')
    .addOption(profiles.argParser((text) => text.split(',').map((name) => name.trim())))
    .option(
      '--flatten',
      "like --lossless, but with the renderer's (confd's) lossy rules, for YAML, JSON and TOML files",
    )
    .option('--trim', 'strip the trailing newline from single-line files');
  return addDirectoryFlags(command);
}

/**
 * Reads a directory or configuration file as key-value pairs sorted by key. On failure, throws a CommandError that
 * includes the file name.
 */
export async function readPairs(
  context: Context,
  path: string,
  prefix: ByteString,
  flags: MappingFlags,
): Promise<DesiredEntry[]> {
  if (flags.profiles && !flags.spring) throw new CommandError('--profiles requires --spring', Exit.BAD_ARGUMENTS);
  const warnings: string[] = [];
  const warn: WarningCallback = (message) => void warnings.push(message);
  const { files, ignored } = listFiles(path, flags);
  for (const file of flags.lossless ? ignored : []) {
    if (detectDocumentFormat(file) === 'env') warn(`${file}: skipped, because it is hidden; apply it as a single file`);
  }
  const found = new Map<ByteString, Pair>();
  for await (const pair of (flags.spring ? mapSpringFiles : mapFiles)(files, flags, warn)) {
    const other = found.get(pair.key);
    if (other !== undefined)
      throw invalidInputError(`${other.path} and ${pair.path} both map to the key ${byteStringToUtf8(pair.key)}`);
    if (containsDamagedCiphertext(new TextDecoder().decode(pair.value)))
      throw invalidInputError(`${pair.path}: key ${byteStringToUtf8(pair.key)}: ${DAMAGED_REASON}`);
    found.set(pair.key, pair);
    if (found.size > KEYS_MAX) throw invalidInputError(`${path} has more than ${KEYS_MAX} keys`);
  }
  showWarnings(context, warnings, flags);
  return Array.from(found.values(), ({ key, value }) => ({ key: prefix + key, value, lease: 0n })).sort((a, b) =>
    a.key < b.key ? -1 : 1,
  );
}

export const isLossless = ({ lossless, spring }: MappingFlags): boolean => lossless === true || spring === true;

async function* mapFiles(
  files: readonly SourceFile[],
  { lossless, flatten, trim }: MappingFlags,
  warn: WarningCallback,
): AsyncGenerator<Pair> {
  const parsers = lossless || flatten ? await import('./flatten.ts') : undefined;
  const [convert, findFormat] = lossless
    ? [parsers?.flattenLossless, detectDocumentFormat]
    : [parsers?.flattenLikeConfd, detectFormat];
  for (const { key, value, path } of files) {
    if (convert !== undefined && findFormat(path) !== undefined) {
      yield* toPairs(convert(path, value, warn), path, key?.replace(DOCUMENT_SUFFIX, '/'));
      continue;
    }
    if (key === undefined) {
      throw invalidInputError(
        `${path} is not a directory; use --lossless to read a single YAML, JSON, TOML, .properties or .env file`,
      );
    }
    if (flatten && detectDocumentFormat(path) !== undefined) warn(`${path}: the whole file is stored as one key`);
    yield { key, value: trim ? trimTrailingNewline(value) : trimEncryptedLine(value), path };
  }
}

async function* mapSpringFiles(
  files: readonly SourceFile[],
  { profiles }: MappingFlags,
  warn: WarningCallback,
): AsyncGenerator<Pair> {
  const { importSpringRepository } = await import('./spring-repository.ts');
  const sources = new Map<string, Uint8Array>();
  for (const { key, value, path } of files) {
    const format = detectDocumentFormat(path);
    if (format !== 'yaml' && format !== 'properties')
      warn(`${path}: skipped, because it is not a YAML or .properties file`);
    else if (key?.includes('/')) warn(`${path}: skipped; apply each search path separately, with its own --name`);
    else sources.set(path, value);
  }
  if (sources.size === 0)
    throw invalidInputError('found no YAML or .properties file at the top level of the repository');
  yield* toPairs(importSpringRepository(sources, profiles, warn), 'the repository');
}

function toPairs(keys: ReadonlyMap<string, string>, path: string, prefix = ''): Pair[] {
  return Array.from(keys, ([key, value]) => ({ key: prefix + utf8ToByteString(key), value: Buffer.from(value), path }));
}

function showWarnings(context: Context, warnings: readonly string[], flags: MappingFlags): void {
  const shown = flags.all ? warnings : warnings.slice(0, WARNINGS_SHOWN_MAX);
  for (const message of shown) context.warn(`Warning: ${sanitizeForTerminal(message)}`);
  if (shown.length < warnings.length)
    context.warn(`${warnings.length - shown.length} more warnings; "apply --plan --all" shows them.`);
  if (shown.length > 0 && !isLossless(flags))
    context.warn('Use --lossless, or --spring for Spring files, to keep every value.');
}

const invalidInputError = (message: string): CommandError => new CommandError(message, Exit.INVALID_INPUT);
