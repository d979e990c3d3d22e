/** The `config schema` command: sets, shows or deletes a prefix's JSON Schema. */
import type { Command } from 'commander';
import { isDenial } from '../../../client/kv/denial.ts';
import { prefixRange } from '../../../client/kv/key.ts';
import { ClientStore } from '../../../client/kv/model-store.ts';
import { readPages } from '../../../client/kv/pages.ts';
import { type ByteString, bytesEqual, fromByteString, toByteString } from '../../../core/util/bytes.ts';
import type { Schema } from '../../../lib/formats/schema/schema.ts';
import { byteStringToText } from '../../../lib/text/byte-text.ts';
import { listSchemaPrefixes } from '../../../model/schemas/release-check.ts';
import {
  findSchemaPrefix,
  formatSchemaKey,
  parseSchemaKey,
  SCHEMAS_PREFIX,
  stripProfile,
  validateSchemaPrefix,
} from '../../../model/schemas/schema.ts';
import { DEFAULT_PREFIXES } from '../../../model/services/layout.ts';
import { listEntries } from '../../../model/store.ts';
import { formatDisplayKey } from '../../changes/change-format.ts';
import { EXIT_HAS_CHANGES, pluralize } from '../../changes/plan.ts';
import { warnIfDenied } from '../../changes/warn-if-denied.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { allowBinaryArgs } from '../../input/raw-input.ts';
import { unsupportedFormatError } from '../../output/print.ts';
import { ProgressBar } from '../../output/progress-bar.ts';
import { encodeJsonKey } from '../../output/text.ts';
import { ensureTrailingSeparator } from '../../queries/children.ts';
import { warnPartialResult } from '../../queries/own-permissions.ts';
import { ReadableStore } from '../../queries/readable-store.ts';
import { readStoredSchema, SchemaViolations } from './schema-check.ts';
import { readSchemaFile } from './schema-file.ts';

/** The prefixes that the agent registers services under, for each layout that has a default. */
const SERVICE_PREFIXES = [...Object.values(DEFAULT_PREFIXES), '/skydns'].map((prefix) => `${prefix}/`);

interface SchemaFlags {
  plan?: boolean;
  delete?: boolean;
  force?: boolean;
}

export function addSchemaCommand(config: Command, context: Context): void {
  allowBinaryArgs(config.command('schema [args...]'), { args: [0, 1] })
    .usage('[<prefix> [<file>]] [options]')
    .description('Sets or shows the JSON Schema that validates values under a prefix')
    .option('--plan', 'validate existing values without making changes; exit with code 2 if the schema would change')
    .option('--delete', 'remove the schema')
    .option('--force', 'set the schema even if the prefix is used for service registration')
    .addHelpText(
      'after',
      `
The cluster rejects writes that do not match the schema, from any client. Each
key maps to a schema property, and each nested prefix maps to an object. The
file can be JSON or YAML; use - to read standard input. Omit the prefix to list
all prefixes that have a schema.

Examples:
  $ rosterctl config schema /config/web/ schema.json
  $ rosterctl config schema /config/web/
  $ rosterctl config schema /config/web/ --delete`,
    )
    .action((args: string[], flags: SchemaFlags) => run(context, args, flags));
}

async function run(context: Context, args: readonly string[], flags: SchemaFlags): Promise<void> {
  const { format } = context.globals;
  if (format !== 'simple' && format !== 'json') throw unsupportedFormatError(format);
  const [name, file] = args;
  const isDelete = flags.delete === true;
  if (args.length > 2 || (isDelete && args.length !== 1) || (!isDelete && flags.plan === true && file === undefined)) {
    throw new CommandError('config schema expects a prefix followed by either a file or --delete', Exit.BAD_ARGUMENTS);
  }
  if (name === undefined) return listSchemas(context);
  const prefix = ensureTrailingSeparator({ prefix: name, separator: '/' });
  if (file !== undefined) return setSchema(context, prefix, file, flags);
  const stored = await readStoredSchema(context, prefix);
  if (stored === undefined) throw await noSchemaError(context, prefix);
  if (!isDelete) context.print(Buffer.from(stored).toString().trimEnd());
  else if (flags.plan === true) await previewChange(context, prefix, undefined);
  else {
    await context.client.deleteRange({ key: formatSchemaKey(prefix) }, context.call);
    report(context, prefix, 'deleted', `Deleted the schema for ${formatDisplayKey(prefix)}.`);
  }
}

async function listSchemas(context: Context): Promise<void> {
  const store = new ReadableStore(context);
  const entries = await listEntries(store, SCHEMAS_PREFIX, { keysOnly: true });
  const prefixes = new Set(entries.flatMap(({ key }) => parseSchemaKey(key) ?? []));
  if (store.partialPrefixes.size > 0) warnPartialResult(context, 'schemas');
  if (context.globals.format === 'json') return context.print(JSON.stringify([...prefixes].map(toJsonKey)));
  if (prefixes.size === 0) context.warn('no schemas found');
  for (const prefix of prefixes) context.print(formatDisplayKey(prefix));
}

async function noSchemaError(context: Context, prefix: ByteString): Promise<CommandError> {
  const failure = new CommandError(`${formatDisplayKey(prefix)} has no schema`);
  const outer = findSchemaPrefix(
    prefix,
    await listSchemaPrefixes(new ClientStore(context.client, context.call), prefix),
  );
  if (outer !== undefined) failure.hint = `this prefix inherits the schema for ${formatDisplayKey(outer)}`;
  return failure;
}

const toJsonKey = (prefix: ByteString): string => encodeJsonKey(byteStringToText(prefix));

function report(
  context: Context,
  prefix: ByteString,
  result: 'set' | 'deleted' | 'unchanged' | 'planned',
  text: string,
): void {
  context.print(context.globals.format === 'json' ? JSON.stringify({ prefix: toJsonKey(prefix), result }) : text);
}

async function previewChange(context: Context, prefix: ByteString, value: ByteString | undefined): Promise<void> {
  const store = new ClientStore(context.client, context.call);
  await warnIfDenied(context, store.validate([{ key: formatSchemaKey(prefix), value }]));
  report(context, prefix, 'planned', 'Plan only: nothing was changed.');
  context.exitCode = EXIT_HAS_CHANGES;
}

async function setSchema(context: Context, prefix: ByteString, file: string, flags: SchemaFlags): Promise<void> {
  const name = formatDisplayKey(prefix);
  const problem = validateSchemaPrefix(prefix);
  if (problem !== undefined) throw new CommandError(`${name}: ${problem}`, Exit.BAD_ARGUMENTS);
  const { schema, text } = await readSchemaFile(context.io, file);
  const existing = await checkValues(context, prefix, schema, 0);
  if (flags.force !== true) rejectServicePrefix(prefix, existing.leased);
  if (existing.misfits.count > 0) {
    existing.misfits.show(context);
    const failure = new CommandError(`cannot set the schema: ${existing.misfits.summary}`);
    failure.hint = 'fix these values or adjust the schema, then try again';
    throw failure;
  }
  if (context.globals.format !== 'json') context.print(formatValidationSummary(existing.values));
  const stored = await readStoredSchema(context, prefix);
  if (stored !== undefined && bytesEqual(stored, text))
    return report(context, prefix, 'unchanged', `${name} already has this schema.`);
  if (flags.plan === true) return previewChange(context, prefix, toByteString(text));
  await context.client.put(fromByteString(formatSchemaKey(prefix)), text, context.call);
  report(
    context,
    prefix,
    'set',
    (await supportsSchemaValidation(context))
      ? `Schema set. The cluster now validates every write under ${name}.`
      : 'Schema set. This cluster cannot validate writes, so only config publish and\napply enforce the schema.',
  );
  const { misfits } = await checkValues(context, prefix, schema, existing.revision + 1);
  if (misfits.count === 0) return;
  misfits.show(context);
  throw new CommandError(
    `the schema was set, but other clients wrote invalid values in the meantime: ${misfits.summary}`,
  );
}

function formatValidationSummary(values: number): string {
  if (values === 0) return 'No existing values to validate.';
  return values === 1 ? 'The existing value is valid.' : `All ${pluralize(values, 'value')} are valid.`;
}

/** Validates the values written at or after revision `since`, except those covered by a more specific schema. */
async function checkValues(context: Context, prefix: ByteString, schema: Schema, since: number) {
  const prefixes = (await listSchemaPrefixes(new ClientStore(context.client, context.call), prefix)).add(prefix);
  const result = {
    misfits: new SchemaViolations(),
    values: 0,
    revision: 0,
    leased: undefined as ByteString | undefined,
  };
  const bar = new ProgressBar(context.io.stderr, 'checking');
  try {
    let read = 0;
    for await (const page of readWithProfiles(context, prefix)) {
      const covered = page.kvs.filter(
        (kv) => kv.mod_revision >= since && findSchemaPrefix(kv.key, prefixes) === prefix,
      );
      await result.misfits.check(prefix, schema, covered);
      result.values += covered.length;
      result.revision ||= page.revision;
      result.leased ??= covered.find(({ lease }) => lease !== 0n)?.key;
      bar.show(read + page.kvs.length, read + page.remaining, (keys) => pluralize(keys, 'key'));
      read += page.kvs.length;
    }
  } finally {
    bar.end();
  }
  return result;
}

/** An application's profiles share its schema. Profiles that the user cannot read are skipped. */
async function* readWithProfiles({ client, call }: Context, prefix: ByteString): ReturnType<typeof readPages> {
  yield* readPages(client, prefixRange(fromByteString(prefix)), call);
  const profiles = `${prefix.slice(0, -1)},`;
  if (stripProfile(`${profiles}x/`) !== prefix) return;
  try {
    yield* readPages(client, prefixRange(fromByteString(profiles)), call);
  } catch (error) {
    if (!isDenial(error)) throw error;
  }
}

/** `leased` is any key under the prefix that has a lease, which suggests a service registration. */
function rejectServicePrefix(prefix: ByteString, leased: ByteString | undefined): void {
  const known = SERVICE_PREFIXES.find((servicePrefix) => prefix.startsWith(servicePrefix));
  if (known === undefined && leased === undefined) return;
  const reason =
    known === undefined
      ? `${formatDisplayKey(leased!)} has a lease, so it may be a service registration`
      : `services register under ${known}`;
  const failure = new CommandError(`cannot set the schema: ${reason}`);
  failure.hint =
    'a single invalid service registration blocks all registrations from its node; pass --force to set the schema anyway';
  throw failure;
}

/** Whether the store enforces schemas. etcd treats a schema like any other key. */
async function supportsSchemaValidation({ client, call, globals }: Context): Promise<boolean> {
  const status = await Promise.any(globals.endpoints.map((endpoint) => client.status(endpoint, call))).catch(() => {});
  // With auth enabled, etcd returns its status only to root.
  return status?.roster !== undefined;
}
