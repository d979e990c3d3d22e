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
  readSchemaKey,
  SCHEMAS_PREFIX,
  stripProfile,
  validateSchemaPrefix,
} from '../../../model/schemas/schema.ts';
import { DEFAULT_PREFIXES } from '../../../model/services/layout.ts';
import { listEntries } from '../../../model/store.ts';
import { shownKey } from '../../changes/change-text.ts';
import { DIFFERS, plural } from '../../changes/plan.ts';
import { warnIfDenied } from '../../changes/preview.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { takesBytes } from '../../input/raw-input.ts';
import { unsupported } from '../../output/print.ts';
import { ProgressBar } from '../../output/progress-bar.ts';
import { keyJson } from '../../output/text.ts';
import { folderOf } from '../../reading/children.ts';
import { warnOfScope } from '../../reading/own-permissions.ts';
import { ReadableStore } from '../../reading/readable-store.ts';
import { Misfits, storedSchema } from './schema-check.ts';
import { readSchemaFile } from './schema-file.ts';

/** The prefixes that the agent registers services under, for each layout that has a default. */
const SERVICE_PREFIXES = [...Object.values(DEFAULT_PREFIXES), '/skydns'].map((prefix) => `${prefix}/`);

interface SchemaFlags {
  plan?: boolean;
  delete?: boolean;
  force?: boolean;
}

export function addSchemaCommand(config: Command, context: Context): void {
  takesBytes(config.command('schema [args...]'), { args: [0, 1] })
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
  if (format !== 'simple' && format !== 'json') throw unsupported(format);
  const [name, file] = args;
  const deletes = flags.delete === true;
  if (args.length > 2 || (deletes && args.length !== 1) || (!deletes && flags.plan === true && file === undefined)) {
    throw new CommandError('config schema expects a prefix followed by either a file or --delete', Exit.BAD_ARGUMENTS);
  }
  if (name === undefined) return list(context);
  const prefix = folderOf({ prefix: name, separator: '/' });
  if (file !== undefined) return set(context, prefix, file, flags);
  const stored = await storedSchema(context, prefix);
  if (stored === undefined) throw await noSchema(context, prefix);
  if (!deletes) context.print(Buffer.from(stored).toString().trimEnd());
  else if (flags.plan === true) await planned(context, prefix, undefined);
  else {
    await context.client.deleteRange({ key: formatSchemaKey(prefix) }, context.call);
    report(context, prefix, 'deleted', `Deleted the schema for ${shownKey(prefix)}.`);
  }
}

async function list(context: Context): Promise<void> {
  const store = new ReadableStore(context);
  const entries = await listEntries(store, SCHEMAS_PREFIX, { keysOnly: true });
  const prefixes = new Set(entries.flatMap(({ key }) => readSchemaKey(key) ?? []));
  if (store.narrowed.size > 0) warnOfScope(context, 'schemas');
  if (context.globals.format === 'json') return context.print(JSON.stringify([...prefixes].map(toJsonKey)));
  if (prefixes.size === 0) context.warn('no schemas found');
  for (const prefix of prefixes) context.print(shownKey(prefix));
}

async function noSchema(context: Context, prefix: ByteString): Promise<CommandError> {
  const failure = new CommandError(`${shownKey(prefix)} has no schema`);
  const outer = findSchemaPrefix(
    prefix,
    await listSchemaPrefixes(new ClientStore(context.client, context.call), prefix),
  );
  if (outer !== undefined) failure.hint = `this prefix inherits the schema for ${shownKey(outer)}`;
  return failure;
}

const toJsonKey = (prefix: ByteString): string => keyJson(byteStringToText(prefix));

function report(
  context: Context,
  prefix: ByteString,
  result: 'set' | 'deleted' | 'unchanged' | 'planned',
  text: string,
): void {
  context.print(context.globals.format === 'json' ? JSON.stringify({ prefix: toJsonKey(prefix), result }) : text);
}

async function planned(context: Context, prefix: ByteString, value: ByteString | undefined): Promise<void> {
  const store = new ClientStore(context.client, context.call);
  await warnIfDenied(context, store.validate([{ key: formatSchemaKey(prefix), value }]));
  report(context, prefix, 'planned', 'Plan only: nothing was changed.');
  context.exitCode = DIFFERS;
}

async function set(context: Context, prefix: ByteString, file: string, flags: SchemaFlags): Promise<void> {
  const name = shownKey(prefix);
  const unfit = validateSchemaPrefix(prefix);
  if (unfit !== undefined) throw new CommandError(`${name}: ${unfit}`, Exit.BAD_ARGUMENTS);
  const { schema, text } = await readSchemaFile(context.io, file);
  const before = await checkValues(context, prefix, schema, 0);
  if (flags.force !== true) refuseAtServices(prefix, before.leased);
  if (before.misfits.count > 0) {
    before.misfits.show(context);
    const failure = new CommandError(`cannot set the schema: ${before.misfits.summary}`);
    failure.hint = 'fix these values or adjust the schema, then try again';
    throw failure;
  }
  if (context.globals.format !== 'json') context.print(fitText(before.values));
  const stored = await storedSchema(context, prefix);
  if (stored !== undefined && bytesEqual(stored, text))
    return report(context, prefix, 'unchanged', `${name} already has this schema.`);
  if (flags.plan === true) return planned(context, prefix, toByteString(text));
  await context.client.put(fromByteString(formatSchemaKey(prefix)), text, context.call);
  report(
    context,
    prefix,
    'set',
    (await storeChecks(context))
      ? `Schema set. The cluster now validates every write under ${name}.`
      : 'Schema set. This cluster cannot validate writes, so only config publish and\napply enforce the schema.',
  );
  const { misfits } = await checkValues(context, prefix, schema, before.revision + 1);
  if (misfits.count === 0) return;
  misfits.show(context);
  throw new CommandError(
    `the schema was set, but other clients wrote invalid values in the meantime: ${misfits.summary}`,
  );
}

function fitText(values: number): string {
  if (values === 0) return 'No existing values to validate.';
  return values === 1 ? 'The existing value is valid.' : `All ${plural(values, 'value')} are valid.`;
}

/** Validates the values written at or after revision `since`, except those covered by a more specific schema. */
async function checkValues(context: Context, prefix: ByteString, schema: Schema, since: number) {
  const prefixes = (await listSchemaPrefixes(new ClientStore(context.client, context.call), prefix)).add(prefix);
  const result = { misfits: new Misfits(), values: 0, revision: 0, leased: undefined as ByteString | undefined };
  const bar = new ProgressBar(context.io.stderr, 'checking');
  try {
    let read = 0;
    for await (const page of readWithProfiles(context, prefix)) {
      const own = page.kvs.filter((kv) => kv.mod_revision >= since && findSchemaPrefix(kv.key, prefixes) === prefix);
      await result.misfits.check(prefix, schema, own);
      result.values += own.length;
      result.revision ||= page.revision;
      result.leased ??= own.find(({ lease }) => lease !== 0n)?.key;
      bar.show(read + page.kvs.length, read + page.left, (keys) => plural(keys, 'key'));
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
function refuseAtServices(prefix: ByteString, leased: ByteString | undefined): void {
  const known = SERVICE_PREFIXES.find((one) => prefix.startsWith(one));
  if (known === undefined && leased === undefined) return;
  const sign =
    known === undefined
      ? `${shownKey(leased!)} has a lease, so it may be a service registration`
      : `services register under ${known}`;
  const failure = new CommandError(`cannot set the schema: ${sign}`);
  failure.hint =
    'a single invalid service registration blocks all registrations from its node; pass --force to set the schema anyway';
  throw failure;
}

/** Whether the store enforces schemas. etcd and Roster 0.1.0 treat a schema like any other key. */
async function storeChecks({ client, call, globals }: Context): Promise<boolean> {
  const status = await Promise.any(globals.endpoints.map((endpoint) => client.status(endpoint, call))).catch(() => {});
  // With auth enabled, etcd returns its status only to root.
  return status?.roster !== undefined;
}
