/**
 * The `apply` command: syncs the keys under a prefix with the files in a directory, such as a Git checkout. It updates
 * only keys that no other client has modified, and deletes only keys that it wrote.
 */

import type { Command } from 'commander';
import type { KeyValue } from '../../../client/index.ts';
import { prefixRange } from '../../../client/kv/key.ts';
import { toEntry } from '../../../client/kv/model-store.ts';
import { readPages } from '../../../client/kv/pages.ts';
import { type ByteString, fromByteString, toByteString } from '../../../core/util/bytes.ts';
import { createConflictPredicate } from '../../../model/config/document.ts';
import { APPLY_PREFIX } from '../../../model/prefixes.ts';
import { applyChanges, EMPTY_PLAN, findDrift, needsRelease } from '../../../model/releases/plan.ts';
import type { OwnChange } from '../../../model/rollout-status/awaited-change.ts';
import { formatDisplayKey } from '../../changes/change-format.ts';
import { ChangeWriter } from '../../changes/change-writer.ts';
import type { DesiredEntry, KeyEdit } from '../../changes/changes.ts';
import { EXIT_HAS_CHANGES, type PlanDisplayFlags, pluralize, writeChanges } from '../../changes/plan.ts';
import { warnIfDenied } from '../../changes/warn-if-denied.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { createIntegerParser } from '../../input/numbers.ts';
import { allowBinaryArgs } from '../../input/raw-input.ts';
import { unsupportedFormatError } from '../../output/print.ts';
import { ensureTrailingSeparator } from '../../queries/children.ts';
import {
  type AutoPromoteFlags,
  addAutoPromoteFlags,
  autoPromote,
  parseAutoPromoteFlags,
} from '../releases/auto-promote.ts';
import { rethrowForUser } from '../releases/errors.ts';
import type { PublishOutcome } from '../releases/outcome.ts';
import { getAuthor, publishDraft } from '../releases/publish.ts';
import { loadConfiguration } from '../releases/releases.ts';
import { addWaitFlags, type WaitFlags, waitForRollout } from '../releases/wait.ts';
import { assertMatchesSchemas, checkRelease } from '../schema/schema-check.ts';
import { type ApplyPlan, computeApplyPlan } from './apply-plan.ts';
import { addMappingFlags, isLossless, type MappingFlags, readPairs } from './mapping.ts';
import { ApplyOutput } from './output.ts';
import { OwnershipStore } from './ownership.ts';
import { PrunedKeyList } from './pruned-keys.ts';

interface ApplyFlags extends MappingFlags, PlanDisplayFlags, AutoPromoteFlags, WaitFlags {
  prefix: string;
  name: string;
  plan?: boolean;
  prune?: boolean;
  force?: boolean;
  maxTxnOps: number;
}

/** Number of changes between progress bar updates. */
const CHANGES_PER_STEP = 500;

export function addApplyCommand(program: Command, context: Context): void {
  const command = allowBinaryArgs(program.command('apply [args...]'), { options: ['prefix'] })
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
  addWaitFlags(addAutoPromoteFlags(command)).option(
    '--name <name>',
    'name to track this directory under, when several directories share a prefix',
    'default',
  );
  addMappingFlags(command)
    .option('--all', 'show all changes instead of the first 50')
    .option('--keys-only', 'hide values, which may contain secrets')
    .option(
      '--max-txn-ops <n>',
      'maximum number of operations per transaction',
      createIntegerParser('max-txn-ops'),
      128,
    )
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
    .action(async (args: string[], flags: ApplyFlags) => {
      const own = await apply(context, args, flags);
      await waitForRollout(context, ensureTrailingSeparator({ prefix: flags.prefix, separator: '/' }), flags, own);
    });
}

async function apply(context: Context, args: readonly string[], flags: ApplyFlags): Promise<OwnChange> {
  const { format, message } = context.globals;
  if (format !== 'simple' && format !== 'json') throw unsupportedFormatError(format);
  if (args.length !== 1) throw new CommandError('apply requires exactly one directory', Exit.BAD_ARGUMENTS);
  if (flags.name === '' || flags.name.includes('/')) {
    throw new CommandError('--name must not be empty or contain slashes', Exit.BAD_ARGUMENTS);
  }
  checkCanaryFlags(context, flags);
  const prefix = ensureTrailingSeparator({ prefix: flags.prefix, separator: '/' });
  const desired = await readPairs(context, args[0]!, prefix, flags);
  const reserved = desired.find(({ key }) => key.startsWith(APPLY_PREFIX));
  if (reserved !== undefined) {
    throw new CommandError(
      `${formatDisplayKey(reserved.key)}: keys under ${APPLY_PREFIX} are reserved for Roster`,
      Exit.INVALID_INPUT,
    );
  }
  if (desired.length === 0 && flags.prune === true && flags.force !== true) {
    const failure = new CommandError(`${args[0]!} contains no files: nothing was deleted`);
    failure.hint = 'if this is intended, use --force to delete all previously applied keys';
    throw failure;
  }
  const ownership = new OwnershipStore(flags.name, prefix);
  context.setDefaultReason(`applied from ${args[0]!}`);
  const pruned = await PrunedKeyList.read(context, flags.name, prefix);
  const decision = await planApply(context, prefix, desired, { ownership, pruned }, flags);
  const { changes, conflicts, records } = decision;
  const { maxTxnOps } = flags;
  const writer = new ChangeWriter(context.client, context.call, maxTxnOps, (change) => ownership.buildRecordOp(change));
  const output = new ApplyOutput(context, prefix, decision, flags);
  const isAtomic = message !== '' || changes.length === 0 || writer.tryMakeAtomic(changes);
  await output.showPlan(isAtomic);
  await assertMatchesSchemas(context, prefix, changes);
  if (flags.plan === true) {
    const validateRelease = () => prepareRelease(context, prefix, changes, flags).then((publish) => publish?.(0n));
    if (message === '') await warnIfDenied(context, writer.validate(splitIntoSteps(changes)));
    else if (conflicts.length === 0) await warnIfDenied(context, validateRelease());
    output.showResult('Plan only: nothing was changed.');
    if (changes.length + conflicts.length > 0) context.exitCode = EXIT_HAS_CHANGES;
    return {};
  }
  if (conflicts.length > 0) {
    output.showResult();
    const failure = new CommandError(`found ${pluralize(conflicts.length, 'conflict')}: nothing was changed`);
    failure.hint = 'copy the conflicting changes into the directory, or overwrite them with --force';
    throw failure;
  }
  const writeRecords = async (): Promise<void> => {
    // Conflicts are safe to ignore here: a record that a concurrent run has updated is already correct.
    const recordWriter = new ChangeWriter(context.client, context.call, maxTxnOps);
    await recordWriter.write(records);
    await recordWriter.finish();
    await pruned.add(decision.prunedKeys);
  };
  const writes = changes.map(({ key, after }) => ({ key, value: after && toByteString(after.value) }));
  const publish = message === '' ? undefined : await prepareRelease(context, prefix, changes, flags);
  if (publish === undefined) {
    if (!isAtomic) await writer.validate(splitIntoSteps(changes));
    if (changes.length > 0) await writeChanges(context, splitIntoSteps(changes), writer, changes.length);
    output.showResult(changes.length === 0 ? 'Nothing to change.' : undefined);
    await writeRecords();
    return { writes };
  }
  const start = async (lease: bigint): Promise<PublishOutcome> => {
    const outcome = await publish(lease);
    output.showRelease(outcome);
    await writeRecords();
    return outcome;
  };
  const promoteAfter = parseAutoPromoteFlags(flags);
  const outcome = await (promoteAfter === undefined ? start(0n) : autoPromote(context, prefix, promoteAfter, start));
  return { release: outcome?.release, writes: outcome?.kind === 'stable' ? writes : undefined };
}

function checkCanaryFlags({ globals }: Context, flags: ApplyFlags): void {
  if (flags.canary !== undefined && globals.message === '') {
    throw new CommandError('--canary requires a release message; add -m MESSAGE', Exit.BAD_ARGUMENTS);
  }
  parseAutoPromoteFlags(flags);
}

/**
 * Returns a function that publishes the changes (or only validates them with --plan), or undefined if no release is
 * needed.
 */
async function prepareRelease(
  context: Context,
  prefix: ByteString,
  changes: readonly KeyEdit[],
  flags: ApplyFlags,
): Promise<((lease: bigint) => Promise<PublishOutcome>) | undefined> {
  const configuration = await loadConfiguration(context, prefix);
  const planned = changes.map(({ key, before, after }) => {
    return { key, before: before && toEntry(before), value: after && toByteString(after.value), lease: after?.lease };
  });
  if (!needsRelease(configuration, { changes: planned, conflicts: [], drift: findDrift(configuration) }))
    return undefined;
  await checkRelease(context, prefix, applyChanges(configuration, planned));
  const draft = { changes: planned, message: context.globals.message, by: getAuthor(context), applied: flags.name };
  return async (lease) => {
    // Pass an empty plan because the real plan has already been shown.
    const options = { plan: EMPTY_PLAN, flags, lease };
    const outcome = await publishDraft(context, configuration, draft, options).catch(rethrowForUser);
    if (outcome === undefined) throw stalePlanError(prefix);
    return outcome;
  };
}

function stalePlanError(prefix: ByteString): CommandError {
  const failure = new CommandError(
    `${formatDisplayKey(prefix)} changed after the plan was computed: nothing was changed`,
  );
  failure.hint = 'run the command again to see an updated plan';
  return failure;
}

/** Reads the store at a single revision and compares it with the directory. */
async function planApply(
  context: Context,
  prefix: ByteString,
  desired: readonly DesiredEntry[],
  { ownership, pruned }: { ownership: OwnershipStore; pruned: PrunedKeyList },
  flags: ApplyFlags,
): Promise<ApplyPlan> {
  const range = prefixRange(fromByteString(prefix));
  const { header } = await context.client.range({ ...range, count_only: true }, context.call);
  const revision = header?.revision ?? 0;
  const owned = await ownership.read(context, revision);
  const relevantKeys = new Set([...owned.keys(), ...pruned.keys, ...desired.map(({ key }) => key)]);
  const contradicts = isLossless(flags) ? createConflictPredicate(desired, false) : () => false;
  const present = new Map<ByteString, KeyValue>();
  for await (const { kvs } of readPages(context.client, range, { ...context.call, revision })) {
    for (const pair of kvs) if (relevantKeys.has(pair.key) || contradicts(pair)) present.set(pair.key, pair);
  }
  const unowned = [...present.values()].filter(({ key }) => !owned.has(key));
  for (const [key, record] of await pruned.findRestored(unowned.map(toEntry), revision)) owned.set(key, record);
  const isPruned = !flags.prune && isLossless(flags) ? createConflictPredicate(desired) : () => flags.prune === true;
  return computeApplyPlan({
    wanted: desired,
    current: present,
    owned,
    ownership,
    shouldPrune: isPruned,
    contradicts,
    force: flags.force === true,
  });
}

function* splitIntoSteps(changes: readonly KeyEdit[]): Generator<{ changes: readonly KeyEdit[] }, void> {
  for (let at = 0; at < changes.length; at += CHANGES_PER_STEP) {
    yield { changes: changes.slice(at, at + CHANGES_PER_STEP) };
  }
}
