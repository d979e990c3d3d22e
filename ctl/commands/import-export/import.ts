/**
 * The `import` command: writes a file created by `rosterctl export` to a store. With --prune, also deletes keys that
 * are not in the file. The whole file is validated first.
 */

import { createWriteStream } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import type { Command } from 'commander';
import type { KeyValue } from '../../../client/index.ts';
import { prefixRange } from '../../../client/kv/key.ts';
import { readPages } from '../../../client/kv/pages.ts';
import { type ByteString, fromByteString } from '../../../core/util/bytes.ts';
import { computeChange, computeChanges, type DiffBatch } from '../../changes/changes.ts';
import { executePlan, type PlanFlags } from '../../changes/plan.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { createIntegerParser } from '../../input/numbers.ts';
import { unsupportedFormatError } from '../../output/print.ts';
import type { ExportEntry } from './export-file.ts';
import { type ValidatedFile, validateExportFile } from './validated-file.ts';

interface ImportFlags extends PlanFlags {
  prune?: boolean;
}

export function addImportCommand(program: Command, context: Context): void {
  program
    .command('import [args...]')
    .usage('<file.json> [options]')
    .description('Imports keys from an export file')
    .option('--prune', 'delete keys under the prefix that are not in the file')
    .option('--plan', 'preview the changes; exit with code 2 if there are any')
    .option('--dry-run', 'like --plan, but exit with code 0')
    .option('--yes', 'skip the confirmation prompt')
    .option('--all', 'show all changes instead of the first 50')
    .option(
      '--max-txn-ops <n>',
      'maximum number of operations per transaction',
      createIntegerParser('max-txn-ops'),
      128,
    )
    .addHelpText(
      'after',
      `
Validates the file, shows the planned changes, and asks for confirmation. Keys
that another client changes in the meantime are skipped (exit code 1).
Use - as the file name to read from standard input.

Examples:
  $ rosterctl import app.json --plan
  $ rosterctl import app.json --prune --yes

To import an etcd 0.4 snapshot: rosterctl import --snap FILE`,
    )
    .action((args: string[], flags: ImportFlags) => importFile(context, args, flags));
}

async function importFile(context: Context, args: readonly string[], flags: ImportFlags): Promise<void> {
  if (context.globals.format !== 'simple') throw unsupportedFormatError(context.globals.format);
  if (args.length !== 1)
    throw new CommandError('import requires exactly one file, or - for standard input', Exit.BAD_ARGUMENTS);
  context.setDefaultReason(`imported from ${args[0] === '-' ? 'standard input' : args[0]}`);
  if (args[0] !== '-') return importFrom(context, await validateExportFile(args[0]!), flags);
  // The file is read several times, so spool standard input to disk first.
  const directory = await mkdtemp(join(tmpdir(), 'rosterctl-import-'));
  try {
    const path = join(directory, 'stdin.json');
    await pipeline(context.io.stdin, createWriteStream(path, { mode: 0o600 }), context.call);
    await importFrom(context, await validateExportFile(path, 'standard input'), flags);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

async function importFrom(context: Context, file: ValidatedFile, flags: ImportFlags): Promise<void> {
  const { client, call } = context;
  if (flags.prune === true && file.prefix === undefined) {
    const failure = new CommandError('--prune requires a "prefix" field in the file', Exit.BAD_ARGUMENTS);
    failure.hint = 'add "prefix": "/app/" before "keys", or "prefix": "" for the entire store';
    throw failure;
  }
  const range = prefixRange(fromByteString(file.prefix ?? ''));
  const current = await client.range({ ...range, count_only: true }, call);
  const revision = current.header?.revision ?? 0;
  const live = file.leases.size === 0 ? [] : (await client.leases(call)).leases.map(({ ID }) => ID);
  const toGrant = new Map(file.leases);
  for (const id of live) toGrant.delete(id);
  await executePlan(
    context,
    {
      keys: flags.prune === true ? Math.max(current.count, file.count) : file.count,
      steps: () =>
        flags.prune === true ? computeChanges(file.entries(), readCurrent()) : diffByLookup(context, file, revision),
      notes: () =>
        toGrant.size === 0
          ? []
          : [`Leases to grant: ${toGrant.size}. Attached keys expire unless the leases are renewed.`],
      prepare: async () => {
        for (const [id, ttl] of toGrant) await client.leaseGrant(ttl, { id, ...call });
      },
    },
    flags,
  );

  async function* readCurrent(): AsyncGenerator<KeyValue[]> {
    for await (const { kvs } of readPages(client, range, { ...call, revision })) yield kvs;
  }
}

/** Compares the file's keys with the same keys in the store, without scanning the whole prefix. */
async function* diffByLookup(context: Context, file: ValidatedFile, revision: number): AsyncGenerator<DiffBatch, void> {
  for await (const entries of file.entries()) {
    if (entries.length === 0) continue;
    const current = await readCurrentPairs(context, entries, revision);
    const changes = entries.flatMap((entry) => computeChange(current.get(entry.key), entry) ?? []);
    yield { changes, unchanged: entries.length - changes.length };
  }
}

async function readCurrentPairs(
  { client, call }: Context,
  entries: readonly ExportEntry[],
  revision: number,
): Promise<Map<ByteString, KeyValue>> {
  // The range usually contains few keys besides these, so a single read is enough.
  const span = { key: entries[0]!.key, range_end: `${entries.at(-1)!.key}\0`, revision };
  const { count } = await client.range({ ...span, count_only: true }, call);
  if (count <= entries.length * 2) return indexByKey((await client.range(span, call)).kvs);
  const found = await Promise.all(entries.map(({ key }) => client.range({ key, revision }, call)));
  return indexByKey(found.flatMap(({ kvs }) => kvs));
}

const indexByKey = (pairs: readonly KeyValue[]) => new Map(pairs.map((pair) => [pair.key, pair]));
