/**
 * The `config show` command: merges options from several prefixes, with later prefixes taking precedence. Matches the
 * behavior of `client.config` in the client library.
 */

import type { Command } from 'commander';
import type { KeyValue } from '../../../client/index.ts';
import { prefixRange } from '../../../client/kv/key.ts';
import { readAll } from '../../../client/kv/pages.ts';
import { type ByteString, byteStringToUtf8, fromByteString } from '../../../core/util/bytes.ts';
import { formatKey, parseKey } from '../../../model/config/key-path.ts';
import { belongsToLayer, resolveSteps, sortMarkersFirst, writeEntry } from '../../../model/config/layers.ts';
import { type Directory, findNode, isDirectory, listValues } from '../../../model/config/tree.ts';
import { formatDisplayKey, formatValuePreview } from '../../changes/change-format.ts';
import { getTerminalWidth } from '../../changes/plan.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { isExportFormat } from '../../context/format.ts';
import { createIntegerParser } from '../../input/numbers.ts';
import { formatFieldLine, formatQuotedField } from '../../output/fields.ts';
import { printListing } from '../../output/print.ts';
import { toJsonValue } from '../../output/text.ts';
import { AT_FLAG_DESCRIPTION, resolveRevision } from '../../queries/at.ts';
import { ensureTrailingSeparator } from '../../queries/children.ts';
import { addPauseCommands } from '../releases/pause-commands.ts';
import { addPublishCommand } from '../releases/publish-command.ts';
import { type ResolvedRelease, releaseToPairs, resolveRelease } from '../releases/releases.ts';
import { addStatusCommand } from '../releases/status.ts';
import { addTransitionCommands } from '../releases/transition-commands.ts';
import { addSchemaCommand } from '../schema/schema.ts';
import { addEncryptionCommands } from './encrypt.ts';
import { exportConfiguration } from './export.ts';

interface Option {
  /** The key relative to its layer's prefix. */
  key: ByteString;
  value: Uint8Array;
  /** The layers that this option overrides, followed by its own layer. */
  layers: ByteString[];
}

interface ShowFlags {
  origin?: boolean;
  typed?: boolean;
  keepCase?: boolean;
  rev: number;
  at?: string;
}

export function addConfigCommand(program: Command, context: Context): void {
  const config = program.command('config').description('Manages configuration releases, schemas and secrets');
  addPublishCommand(config, context);
  addTransitionCommands(config, context);
  addPauseCommands(config, context);
  addStatusCommand(config, context);
  addSchemaCommand(config, context);
  addEncryptionCommands(config, context);
  config
    .command('show [args...]')
    .usage('<prefix>... [options]')
    .description('Shows the merged configuration of one or more prefixes; later prefixes take precedence')
    .option('--origin', 'show the source prefix of each value and the prefixes it overrides')
    .option('--typed', 'with -w json or -w yaml, print a document with the types of the schema')
    .option('--keep-case', 'with -w env, do not convert names to uppercase')
    .option('--rev <n>', 'revision to read at; 0 for the latest', createIntegerParser('rev'), 0)
    .option('--at <time>', AT_FLAG_DESCRIPTION)
    .addHelpText(
      'after',
      `
Also supports -w env, -w yaml and -w properties.

Examples:
  $ rosterctl config show /config/common/ /config/web/prod/ --origin
  $ rosterctl config show /config/common/ /config/web/ -w json`,
    )
    .action((args: string[], flags: ShowFlags) => show(context, args, flags));
}

async function show(context: Context, args: readonly string[], flags: ShowFlags): Promise<void> {
  if (args.length === 0) throw new CommandError('config show requires at least one prefix', Exit.BAD_ARGUMENTS);
  const releases = await Promise.all(args.map((arg) => resolveRelease(context, arg)));
  const layers = args.map((arg, i) => releases[i]?.prefix ?? ensureTrailingSeparator({ prefix: arg, separator: '/' }));
  const released = new Map(releases.flatMap((release) => (release === undefined ? [] : [[release.prefix, release]])));
  const { options, revision } = await readOptions(
    context,
    layers,
    await resolveRevision(context, flags.at, flags.rev),
    released,
  );
  if (options.length === 0) context.warn(`no options found under ${layers.map(formatDisplayKey).join(' or ')}`);
  if (flags.typed || isExportFormat(context.globals.format)) {
    if (flags.origin)
      throw new CommandError('--origin cannot be combined with --typed or this format', Exit.BAD_ARGUMENTS);
    return exportConfiguration(context, { layers, revision, options }, flags);
  }
  const rows = options.map(({ key, value, layers: sources }) => {
    const [origin, ...overridden] = sources.map((layer) => byteStringToUtf8(layer)).reverse();
    return { key, value, origin: origin!, overridden };
  });
  const width = getTerminalWidth(context);
  printListing(context, {
    head: flags.origin === true ? ['option', 'value', 'origin', 'overrides'] : ['option', 'value'],
    rows: rows.map(({ key, value, origin, overridden }) => [
      formatDisplayKey(key),
      formatValuePreview(value, width),
      ...(flags.origin === true ? [origin, overridden.join(' ')] : []),
    ]),
    fields: () =>
      rows.flatMap(({ key, value, origin }) => [
        formatQuotedField('Option', fromByteString(key)),
        formatQuotedField('Value', value),
        formatFieldLine('Origin', origin),
        '',
      ]),
    json: () =>
      JSON.stringify(
        Object.fromEntries(
          rows.map(({ key, value, origin, overridden }) => [
            byteStringToUtf8(key),
            flags.origin === true ? { value: toJsonValue(value), origin, overrides: overridden } : toJsonValue(value),
          ]),
        ),
      ),
    simple: () => {
      for (const { key, value, origin, overridden } of rows) {
        const start = `${formatDisplayKey(key)} = `;
        context.print(start + formatValuePreview(value, Math.max(width - start.length, 12)));
        if (flags.origin !== true) continue;
        const overridesNote = overridden.length === 0 ? '' : `, overrides ${overridden.join(', ')}`;
        context.print(`    ${origin}${overridesNote}`);
      }
    },
  });
}

const compareKeys = (a: { key: ByteString }, b: { key: ByteString }): number => (a.key < b.key ? -1 : 1);

/** Reads all layers at a single revision and returns the options sorted by key. */
async function readOptions(
  context: Context,
  layers: readonly ByteString[],
  at: number,
  released: ReadonlyMap<ByteString, ResolvedRelease>,
): Promise<{ options: Option[]; revision: number }> {
  const tree: Directory<Option> = new Map();
  /** Markers, keyed by the directory node that each one created. */
  const markers = new Map<unknown, { option: Option; path: string[] }>();
  const add = (layer: ByteString, pairs: readonly KeyValue[]) => {
    const entries = pairs
      .filter(({ key }) => belongsToLayer(key, layer, layers))
      .map(({ key, value }) => ({ ...parseKey(key.slice(layer.length), value.length === 0), key, value }));
    for (const entry of sortMarkersFirst(entries)) {
      const steps = resolveSteps(tree, entry.steps);
      const key = steps.length === entry.steps.length ? entry.key.slice(layer.length) : formatKey({ ...entry, steps });
      const path = steps.map(({ name }) => name);
      const replaced = new Set(listValues(findNode(tree, path)).flatMap((earlier) => earlier.layers));
      const overridden = layers.filter((other) => other !== layer && replaced.has(other));
      const option = { key, value: entry.value, layers: [...overridden, layer] };
      writeEntry(tree, entry, option);
      if (entry.marker) markers.set(findNode(tree, path), { option, path });
    }
  };
  let revision = at;
  for (const layer of layers) {
    const release = released.get(layer);
    if (release !== undefined) {
      add(layer, releaseToPairs(release.record, layer).toSorted(compareKeys));
      continue;
    }
    const list = await readAll(context.client, prefixRange(fromByteString(layer)), { ...context.call, revision });
    ({ revision } = list);
    add(layer, list.kvs);
  }
  const empty = [...markers].filter(
    ([node, { path }]) => isDirectory(node) && node.size === 0 && findNode(tree, path) === node,
  );
  return { options: [...listValues(tree), ...empty.map(([, { option }]) => option)].sort(compareKeys), revision };
}
