/**
 * The `export` command: writes the keys under a prefix to standard output as readable JSON, all from a single revision.
 * Holds only one page in memory at a time.
 */
import { once } from 'node:events';
import type { Command } from 'commander';
import type { KeyValue } from '../../../client/index.ts';
import { readPages } from '../../../client/kv/pages.ts';
import { textToByteString } from '../../../lib/text/byte-text.ts';
import { pluralize } from '../../changes/plan.ts';
import type { Context } from '../../context/context.ts';
import { toPrefixRange } from '../../input/key-range.ts';
import { createIntegerParser, expectArguments } from '../../input/numbers.ts';
import { allowBinaryArgs } from '../../input/raw-input.ts';
import { ProgressBar } from '../../output/progress-bar.ts';
import { AT_FLAG_DESCRIPTION, resolveRevision } from '../../queries/at.ts';
import { EXPORT_FOOTER, formatExportEntry, formatExportHeader } from './export-text.ts';

interface ExportFlags {
  prefix?: string;
  rev: number;
  at?: string;
  leases?: boolean;
}

export function addExportCommand(program: Command, context: Context): void {
  allowBinaryArgs(program.command('export [args...]'), { options: ['prefix'] })
    .usage('[options] > <file.json>')
    .description('Exports keys and values as readable JSON')
    .option('--prefix <prefix>', 'export only keys with this prefix')
    .option('--rev <n>', 'revision to export; 0 for the latest', createIntegerParser('rev'), 0)
    .option('--at <time>', AT_FLAG_DESCRIPTION)
    .option('--leases', 'include the lease and TTL of each key')
    .addHelpText(
      'after',
      `
Keys are sorted and written one per line, so the same data always produces the
same file. Use rosterctl import to load the file.

Examples:
  $ rosterctl export --prefix /app/ > app.json
  $ diff <(rosterctl export --rev 1200) <(rosterctl export)`,
    )
    .action((args: string[], flags: ExportFlags) => exportKeys(context, args, flags));
}

async function exportKeys(context: Context, args: readonly string[], flags: ExportFlags): Promise<void> {
  expectArguments(args, 0, 'export takes no arguments; use --prefix to select keys and > FILE to save them');
  const { prefix = '' } = flags;
  context.stopWhenOutputCloses();
  const write = async (text: string): Promise<void> => {
    if (!context.io.stdout.write(text)) await once(context.io.stdout, 'drain', context.call);
  };
  const revision = await resolveRevision(context, flags.at, flags.rev);
  const ttls = new LeaseTtlCache(context);
  const bar = new ProgressBar(context.io.stderr, 'exporting');
  let written = 0;
  let leased = 0;
  let expired = 0;
  try {
    for await (const { kvs, remaining } of readPages(context.client, toPrefixRange(prefix), {
      ...context.call,
      revision,
    })) {
      // Write the header only after the first page arrives, so that an early error leaves no partial file.
      if (written + expired === 0) await write(formatExportHeader(textToByteString(prefix)));
      if (flags.leases === true) await ttls.load(kvs);
      let text = '';
      for (const pair of kvs) {
        const ttl = flags.leases === true && pair.lease !== 0n ? ttls.get(pair) : undefined;
        if (pair.lease !== 0n) leased++;
        if (ttl === 0) expired++;
        else text += formatExportEntry(pair, written++ === 0, ttl);
      }
      await write(text);
      bar.show(written, written + remaining - kvs.length, (keys) => `${keys} keys`);
    }
  } finally {
    bar.end();
  }
  await write(EXPORT_FOOTER);
  if (expired > 0) context.warn(`skipped ${pluralize(expired, 'key')} with an expired lease`);
  if (leased > 0 && flags.leases !== true) {
    context.warn(
      `exported ${pluralize(leased, 'leased key')} without leases; imported keys will never expire (use --leases to keep their TTLs)`,
    );
  }
}

/** Caches the granted TTL of each lease. Expired leases have a TTL of 0. */
class LeaseTtlCache {
  readonly #context: Context;
  readonly #ttls = new Map<bigint, number>();

  constructor(context: Context) {
    this.#context = context;
  }

  get({ lease }: KeyValue): number {
    return this.#ttls.get(lease) ?? 0;
  }

  async load(pairs: readonly KeyValue[]): Promise<void> {
    const { client, call } = this.#context;
    const unknown = new Set(pairs.map(({ lease }) => lease).filter((id) => id !== 0n && !this.#ttls.has(id)));
    await Promise.all(
      [...unknown].map(async (id) => {
        const { TTL, grantedTTL } = await client.leaseTimeToLive(id, call);
        this.#ttls.set(id, TTL > 0 ? grantedTTL : 0);
      }),
    );
  }
}
