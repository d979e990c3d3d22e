/** `apply --per-directory`: applies each subdirectory to its own prefix, so that each service has its own releases. */
import { ignoreDenial } from '../../../client/kv/denial.ts';
import { isTransient, RosterError } from '../../../core/errors.ts';
import { type ByteString, byteStringToUtf8 } from '../../../core/util/bytes.ts';
import { quoteShellWord } from '../../../core/util/shell-words.ts';
import { listAppliedSubdirectories } from '../../../model/releases/applied.ts';
import type { OwnChange } from '../../../model/rollout-status/awaited-change.ts';
import { formatDisplayKey, shellQuoteKey } from '../../changes/change-format.ts';
import { EXIT_HAS_CHANGES } from '../../changes/plan.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { openStore } from '../releases/releases.ts';
import { waitForRollout } from '../releases/wait.ts';
import { formatNameList } from '../services/format.ts';
import type { ApplyFlags } from './flags.ts';
import { LabeledContext } from './labeled-context.ts';
import type { ApplyTarget } from './planner.ts';
import { type PreparedApply, prepareApply } from './prefix-apply.ts';
import { locateSource } from './sources.ts';

/** All plans are held in memory, and `--wait` polls for all rollouts at once. */
export const SUBDIRECTORIES_MAX = 200;

interface Subdirectory extends ApplyTarget {
  /** For display. */
  readonly name: string;
  readonly reporter: Context;
}

type Prepared = Subdirectory & PreparedApply;
type Applied = Prepared & { readonly own: OwnChange };
type Root = Pick<ApplyTarget, 'prefix' | 'desired'> & { readonly path: string };

const formatNames = (list: readonly Subdirectory[]): string => formatNameList(list.map(({ name }) => name));

export async function applyPerDirectory(context: Context, root: Root, flags: ApplyFlags): Promise<void> {
  const subdirectories = splitByDirectory(context, root);
  const prepared = await prepareAll(context, subdirectories, flags);
  const removed = await listRemoved(context, root.prefix, subdirectories, flags);
  warnRemoved(context, removed, flags.name);
  if (flags.plan && flags.prune && removed.length > 0) context.exitCode = EXIT_HAS_CHANGES;
  if (flags.plan) return;
  const applied = await commitAll(prepared);
  if (flags.wait) await waitForAll(applied, flags);
}

/** Splits by key, so that with --lossless, `shop.yaml` counts as the subdirectory `shop`. */
function splitByDirectory(context: Context, { path, prefix, desired }: Root): Subdirectory[] {
  const groups = Map.groupBy(desired, ({ key }) => key.slice(prefix.length, key.indexOf('/', prefix.length) + 1));
  const loose = groups.get('')?.map(({ key }) => formatDisplayKey(key.slice(prefix.length)));
  if (loose !== undefined) {
    const failure = new CommandError(`${path} has files outside its subdirectories: ${formatNameList(loose)}`);
    failure.hint = 'move each file into a subdirectory, or skip it with --exclude NAME';
    throw failure;
  }
  if (groups.size === 0) throw new CommandError(`${path} contains no files`, Exit.INVALID_INPUT);
  if (groups.size > SUBDIRECTORIES_MAX)
    throw new CommandError(`${path} has ${groups.size} subdirectories; the limit is ${SUBDIRECTORIES_MAX}`);
  return Array.from(groups, ([directory, entries]) => {
    const name = formatDisplayKey(directory.slice(0, -1));
    const location = locateSource(`${path}/${byteStringToUtf8(directory)}`);
    return {
      name,
      location,
      prefix: prefix + directory,
      parent: prefix,
      desired: entries,
      reporter: new LabeledContext(context, name),
    };
  });
}

/** Reports every rejection, not only the first. */
async function prepareAll(context: Context, all: readonly Subdirectory[], flags: ApplyFlags): Promise<Prepared[]> {
  const printText = (line: string): void => (context.globals.format === 'simple' ? context.print(line) : undefined);
  const prepared: Prepared[] = [];
  const rejected: Subdirectory[] = [];
  for (const subdirectory of all) {
    printText(`${subdirectory.name}:`);
    try {
      prepared.push({ ...subdirectory, ...(await prepareApply(context, subdirectory, flags)) });
    } catch (error) {
      // An unreachable cluster is no rejection, and would make every other subdirectory time out too.
      if (error instanceof RosterError && isTransient(error)) throw error;
      showFailure(subdirectory.reporter, error);
      rejected.push(subdirectory);
    }
    printText('');
  }
  if (rejected.length > 0)
    throw new CommandError(`cannot apply ${formatNames(rejected)}: nothing was changed in any subdirectory`);
  return prepared;
}

async function commitAll(all: readonly Prepared[]): Promise<Applied[]> {
  const applied: Applied[] = [];
  for (const subdirectory of all) {
    try {
      applied.push({ ...subdirectory, own: await subdirectory.commit(subdirectory.reporter) });
    } catch (error) {
      showFailure(subdirectory.reporter, error);
      const remaining = all.slice(applied.length + 1).filter(({ hasWork }) => hasWork);
      for (const { reporter } of remaining) reporter.warn('Not applied.');
      const failure = new CommandError(`stopped at ${subdirectory.name}; the subdirectories before it were applied`);
      failure.hint = 'run the command again to apply the rest';
      throw failure;
    }
  }
  return applied;
}

/** Includes unchanged subdirectories, so that a retried job fails again until its rollout is confirmed. */
async function waitForAll(all: readonly Applied[], flags: ApplyFlags): Promise<void> {
  const failed = await Promise.all(
    all.map(async (subdirectory) => {
      const { reporter, prefix, own } = subdirectory;
      try {
        await waitForRollout(reporter, prefix, flags, own);
        return [];
      } catch (error) {
        showFailure(reporter, error);
        return [subdirectory];
      }
    }),
  ).then((lists) => lists.flat());
  if (failed.length > 0) throw new CommandError(`the rollout did not complete for ${formatNames(failed)}`);
}

/** Rethrows bugs and interruptions. */
function showFailure(context: Context, error: unknown): void {
  if (context.io.signal.aborted || !(error instanceof CommandError || error instanceof RosterError)) throw error;
  context.warn(`Error: ${error.message}`);
  if (error instanceof RosterError) context.printHint(error);
  else if (error.hint !== undefined) context.warn(`hint: ${error.hint}`);
}

/** Returns the applied prefixes whose subdirectory is gone. One that --exclude names is applied by another command. */
async function listRemoved(
  context: Context,
  root: ByteString,
  present: readonly Subdirectory[],
  { name, exclude = [] }: ApplyFlags,
): Promise<ByteString[]> {
  const recorded = await listAppliedSubdirectories(openStore(context), name, root).catch(ignoreDenial);
  const isExcluded = (prefix: ByteString): boolean =>
    exclude.some((glob) => glob.match(byteStringToUtf8(prefix.slice(root.length, -1))));
  return (recorded ?? []).filter((prefix) => !present.some((each) => each.prefix === prefix) && !isExcluded(prefix));
}

/** Such keys are never pruned: their service may still run, or another repository may apply them. */
function warnRemoved(context: Context, removed: readonly ByteString[], name: string): void {
  const nameFlag = name === 'default' ? '' : ` --name ${quoteShellWord(name)}`;
  for (const prefix of removed) {
    context.warn(
      `Warning: ${formatDisplayKey(prefix)} has no subdirectory, so its keys are kept\n` +
        `  To delete them, apply an empty directory:\n` +
        `  rosterctl apply "$(mktemp -d)" --prefix ${shellQuoteKey(prefix)}${nameFlag} --prune --force -m Retire`,
    );
  }
}
