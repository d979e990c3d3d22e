/**
 * apply: makes the keys of a prefix equal to the files of a folder, for example of a git repository. Changes only what
 * nobody else has changed, and deletes only what it has written itself.
 */

import type { Command } from 'commander';
import type { KeyValue } from '../../client/index.ts';
import { prefixRange } from '../../client/key.ts';
import { toEntry } from '../../client/model-store.ts';
import { readPages } from '../../client/pages.ts';
import { type ByteString, fromByteString, toByteString } from '../../core/util/bytes.ts';
import { createConflictTest } from '../../model/config/document.ts';
import { APPLY_PREFIX } from '../../model/prefixes.ts';
import { applyChanges, EMPTY_PLAN, findDrift, needsRelease } from '../../model/releases/plan.ts';
import { CommandError, type Context, Exit } from '../context.ts';
import { takesBytes } from '../input.ts';
import { folderOf } from '../keys/children.ts';
import { unsupported } from '../output/print.ts';
import { type AutoPromoteFlags, addAutoPromoteFlags, autoPromote, readPromoteAfter } from '../releases/auto-promote.ts';
import { rethrowForUser } from '../releases/errors.ts';
import { type Outcome, showOutcome } from '../releases/outcome.ts';
import { getAuthor, publishDraft } from '../releases/publish.ts';
import { loadConfiguration } from '../releases/releases.ts';
import { checkRelease, refuseMisfits } from '../schema/schema-check.ts';
import { shownKey } from '../state/change-text.ts';
import { ChangeWriter } from '../state/change-writer.ts';
import type { Change, Wanted } from '../state/changes.ts';
import { DIFFERS, plural, type ShowFlags, showPlan, writeChanges } from '../state/plan.ts';
import { integer } from '../v3/numbers.ts';
import { showConflicts } from './conflicts.ts';
import { type Decision, decide } from './decide.ts';
import { addMappingFlags, isLossless, type MappingFlags, readPairs } from './mapping.ts';
import { Ownership } from './ownership.ts';

interface ApplyFlags extends MappingFlags, ShowFlags, AutoPromoteFlags {
  prefix: string;
  name: string;
  plan?: boolean;
  prune?: boolean;
  force?: boolean;
  maxTxnOps: number;
}

/** Changes between two updates of the progress bar. */
const CHANGES_AT_ONCE = 500;

export function addApplyCommand(program: Command, context: Context): void {
  const command = takesBytes(program.command('apply [args...]'), { options: ['prefix'] })
    .usage('<directory> --prefix <prefix> [options]')
    .description('Syncs the keys under a prefix with the files in a directory')
    .requiredOption('--prefix <prefix>', 'key prefix; a trailing slash is added if missing')
    .option('--plan', 'preview the changes; exit with code 2 if there are any')
    .option('--prune', 'delete previously applied keys that are no longer in the directory')
    .option('--force', 'overwrite or delete keys even if another client changed them')
    .option(
      '--canary <selector>',
      'canary instances: a count (2), percentage (10%) or label (zone=a, instance=web-2); requires -m',
    );
  addAutoPromoteFlags(command).option(
    '--name <name>',
    'name to track this directory under, when several directories share a prefix',
    'default',
  );
  addMappingFlags(command)
    .option('--all', 'show all changes instead of the first 50')
    .option('--keys-only', 'hide values, which may contain secrets')
    .option('--max-txn-ops <n>', 'maximum number of operations per transaction', integer('max-txn-ops'), 128)
    .addHelpText(
      'after',
      `
Each file becomes a key: DIR/web/port is stored as PREFIX/web/port. Hidden files
and editor backups are ignored. If another client has changed one of the keys
since the last apply, nothing is written unless you use --force. With -m, the
result is published as a release (see rosterctl config publish --help).

Examples:
  $ rosterctl apply config/prod --prefix /config/prod/ --plan
  $ rosterctl apply config/prod --prefix /config/prod/ --prune -m "New ports"
  $ rosterctl apply values.yaml --lossless --prefix /config/web/
  $ rosterctl apply config-repo --spring --prefix /config/`,
    )
    .action((args: string[], flags: ApplyFlags) => apply(context, args, flags));
}

async function apply(context: Context, args: readonly string[], flags: ApplyFlags): Promise<void> {
  if (context.globals.format !== 'simple') throw unsupported(context.globals.format);
  if (args.length !== 1) throw new CommandError('apply requires exactly one directory', Exit.BAD_ARGUMENTS);
  if (flags.name === '' || flags.name.includes('/')) {
    throw new CommandError('--name must not be empty or contain slashes', Exit.BAD_ARGUMENTS);
  }
  checkCanaryFlags(context, flags);
  const prefix = folderOf({ prefix: flags.prefix, separator: '/' });
  const wanted = await readPairs(context, args[0]!, prefix, flags);
  const reserved = wanted.find(({ key }) => key.startsWith(APPLY_PREFIX));
  if (reserved !== undefined) {
    throw new CommandError(
      `${shownKey(reserved.key)}: keys under ${APPLY_PREFIX} are reserved for Roster`,
      Exit.INVALID_INPUT,
    );
  }
  if (wanted.length === 0 && flags.prune === true && flags.force !== true && flags.plan !== true) {
    const failure = new CommandError(`${args[0]!} contains no files: nothing was deleted`);
    failure.hint = 'if this is intended, use --force to delete all previously applied keys';
    throw failure;
  }
  const ownership = new Ownership(flags.name, prefix);
  context.because(`applied from ${args[0]!}`);
  const decision = await decisionOf(context, prefix, wanted, ownership, flags);
  const { changes, conflicts, records } = decision;
  const { maxTxnOps } = flags;
  const writer = new ChangeWriter(context.client, context.call, maxTxnOps, (change) => ownership.recorded(change));
  const whole = writer.joinAll(changes);
  await showPlan(
    context,
    {
      keys: wanted.length,
      steps: () => [{ changes, unchanged: decision.unchanged }],
      notes: () => notesOf(decision, whole),
    },
    flags,
  );
  showConflicts(context, conflicts, flags);
  await refuseMisfits(context, prefix, changes);
  if (flags.plan === true) {
    context.print('Plan only: nothing was changed.');
    if (changes.length + conflicts.length > 0) context.exitCode = DIFFERS;
    return;
  }
  if (conflicts.length > 0) {
    const failure = new CommandError(`found ${plural(conflicts.length, 'conflict')}: nothing was changed`);
    failure.hint = 'copy the conflicting changes into the directory, or overwrite them with --force';
    throw failure;
  }
  if (context.globals.message !== '') await release(context, prefix, changes, flags);
  else if (changes.length > 0) await writeChanges(context, inParts(changes), writer, changes.length);
  else context.print('Nothing to change.');
  // A record that another run has changed meanwhile is right already.
  const recordWriter = new ChangeWriter(context.client, context.call, maxTxnOps);
  await recordWriter.write(records);
  await recordWriter.finish();
}

function checkCanaryFlags({ globals }: Context, flags: ApplyFlags): void {
  if (flags.canary !== undefined && globals.message === '') {
    throw new CommandError('--canary requires a release message; add -m MESSAGE', Exit.BAD_ARGUMENTS);
  }
  readPromoteAfter(flags);
}

/** Makes the changes as a release: with a reason, `apply` publishes. */
async function release(
  context: Context,
  prefix: ByteString,
  changes: readonly Change[],
  flags: ApplyFlags,
): Promise<void> {
  const configuration = await loadConfiguration(context, prefix);
  const planned = changes.map(({ key, before, after }) => {
    return { key, before: before && toEntry(before), value: after && toByteString(after.value), lease: after?.lease };
  });
  if (!needsRelease(configuration, { changes: planned, conflicts: [], drift: findDrift(configuration) })) {
    context.print('Nothing to change.');
    return;
  }
  await checkRelease(context, prefix, applyChanges(configuration, planned));
  const { name: applied, canary } = flags;
  const promoteAfter = readPromoteAfter(flags);
  const draft = { changes: planned, message: context.globals.message, by: getAuthor(context), applied };
  const start = async (lease: bigint): Promise<Outcome> => {
    // The plan has been shown.
    const options = { plan: EMPTY_PLAN, canary, lease };
    const outcome = await publishDraft(context, configuration, draft, options).catch(rethrowForUser);
    if (outcome === undefined) throw overtaken(prefix);
    if (canary === undefined)
      context.print(`Published release ${outcome.release} of ${shownKey(prefix)} to all instances.`);
    else showOutcome(context, prefix, outcome, flags);
    return outcome;
  };
  if (promoteAfter === undefined) await start(0n);
  else await autoPromote(context, prefix, promoteAfter, start);
}

function overtaken(prefix: ByteString): CommandError {
  const failure = new CommandError(`${shownKey(prefix)} changed after the plan was computed: nothing was changed`);
  failure.hint = 'run the command again to see an updated plan';
  return failure;
}

/** Reads the store at one revision and compares it with the folder. */
async function decisionOf(
  context: Context,
  prefix: ByteString,
  wanted: readonly Wanted[],
  ownership: Ownership,
  flags: ApplyFlags,
): Promise<Decision> {
  const range = prefixRange(fromByteString(prefix));
  const { header } = await context.client.range({ ...range, count_only: true }, context.call);
  const revision = header?.revision ?? 0;
  const owned = await ownership.read(context, revision);
  const concerned = new Set([...owned.keys(), ...wanted.map(({ key }) => key)]);
  const contradicts = isLossless(flags) ? createConflictTest(wanted, false) : () => false;
  const present = new Map<ByteString, KeyValue>();
  for await (const { kvs } of readPages(context.client, range, { ...context.call, revision })) {
    for (const pair of kvs) if (concerned.has(pair.key) || contradicts(pair)) present.set(pair.key, pair);
  }
  const isPruned = !flags.prune && isLossless(flags) ? createConflictTest(wanted) : () => flags.prune === true;
  return decide({ wanted, present, owned, ownership, isPruned, contradicts, force: flags.force === true });
}

function notesOf({ changes, left, foreign }: Decision, whole: boolean): string[] {
  const notes: string[] = [];
  if (left > 0)
    notes.push(`No longer in the directory: ${plural(left, 'key')}. Use --prune to delete previously applied keys.`);
  if (foreign > 0) notes.push(`Keeping ${plural(foreign, 'key')} not managed by rosterctl apply.`);
  if (!whole && changes.length > 0) {
    notes.push('The changes do not fit in one transaction, so clients may briefly see a partial update.');
  }
  return notes;
}

function* inParts(changes: readonly Change[]): Generator<{ changes: readonly Change[] }, void> {
  for (let at = 0; at < changes.length; at += CHANGES_AT_ONCE) {
    yield { changes: changes.slice(at, at + CHANGES_AT_ONCE) };
  }
}
