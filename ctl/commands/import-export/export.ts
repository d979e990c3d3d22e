/**
 * The `export` command: writes the keys under a prefix to standard output as readable JSON, all from a single revision.
 * Holds only one page in memory at a time.
 */
import { once } from 'node:events';
import type { Command } from 'commander';
import type { KeyValue } from '../../../client/index.ts';
import { readPages } from '../../../client/kv/pages.ts';
import { textToByteString } from '../../../lib/text/byte-text.ts';
import { plural } from '../../changes/plan.ts';
import type { Context } from '../../context/context.ts';
import { textPrefix } from '../../input/key-range.ts';
import { expectArguments, integer } from '../../input/numbers.ts';
import { takesBytes } from '../../input/raw-input.ts';
import { ProgressBar } from '../../output/progress-bar.ts';
import { AT_TEXT, revisionFor } from '../../reading/at.ts';
import { entryText, headText, TAIL_TEXT } from './export-text.ts';

interface ExportFlags {
  prefix?: string;
  rev: number;
  at?: string;
  leases?: boolean;
}

export function addExportCommand(program: Command, context: Context): void {
  takesBytes(program.command('export [args...]'), { options: ['prefix'] })
    .usage('[options] > <file.json>')
    .description('Exports keys and values as readable JSON')
    .option('--prefix <prefix>', 'export only keys with this prefix')
    .option('--rev <n>', 'revision to export; 0 for the latest', integer('rev'), 0)
    .option('--at <time>', AT_TEXT)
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
  const write = async (text: string): Promise<void> => {
    if (!context.io.stdout.write(text)) await once(context.io.stdout, 'drain', context.call);
  };
  const revision = await revisionFor(context, flags.at, flags.rev);
  const ttls = new LeaseTtls(context);
  const bar = new ProgressBar(context.io.stderr, 'exporting');
  let written = 0;
  let leased = 0;
  let ended = 0;
  try {
    for await (const { kvs, left } of readPages(context.client, textPrefix(prefix), { ...context.call, revision })) {
      // Write the header only after the first page arrives, so that an early error leaves no partial file.
      if (written + ended === 0) await write(headText(textToByteString(prefix)));
      if (flags.leases === true) await ttls.learn(kvs);
      let text = '';
      for (const pair of kvs) {
        const ttl = flags.leases === true && pair.lease !== 0n ? ttls.of(pair) : undefined;
        if (pair.lease !== 0n) leased++;
        if (ttl === 0) ended++;
        else text += entryText(pair, written++ === 0, ttl);
      }
      await write(text);
      bar.show(written, written + left - kvs.length, (keys) => `${keys} keys`);
    }
  } finally {
    bar.end();
  }
  await write(TAIL_TEXT);
  if (ended > 0) context.warn(`skipped ${plural(ended, 'key')} with an expired lease`);
  if (leased > 0 && flags.leases !== true) {
    context.warn(
      `exported ${plural(leased, 'leased key')} without leases; imported keys will never expire (use --leases to keep their TTLs)`,
    );
  }
}

/** Caches the granted TTL of each lease. Expired leases have a TTL of 0. */
class LeaseTtls {
  readonly #context: Context;
  readonly #known = new Map<bigint, number>();

  constructor(context: Context) {
    this.#context = context;
  }

  of({ lease }: KeyValue): number {
    return this.#known.get(lease) ?? 0;
  }

  async learn(pairs: readonly KeyValue[]): Promise<void> {
    const { client, call } = this.#context;
    const unknown = new Set(pairs.map(({ lease }) => lease).filter((id) => id !== 0n && !this.#known.has(id)));
    await Promise.all(
      [...unknown].map(async (id) => {
        const { TTL, grantedTTL } = await client.leaseTimeToLive(id, call);
        this.#known.set(id, TTL > 0 ? grantedTTL : 0);
      }),
    );
  }
}
