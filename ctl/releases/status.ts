/** config status: which release each program runs, and why some do not run what they should. */
import type { Command } from 'commander';
import { takesPart } from '../../client/config/canary.ts';
import { prefixRange } from '../../client/key.ts';
import { type ByteString, byteStringToUtf8 } from '../../core/util/bytes.ts';
import { CONFIGURATIONS_PREFIX } from '../../model/releases/release.ts';
import { byteStringToText } from '../../lib/text/byte-text.ts';
import { CommandError, type Context, Exit } from '../context.ts';
import { takesBytes } from '../input.ts';
import { pagesOf } from '../keys/pages.ts';
import { unsupported } from '../output/print.ts';
import { keyJson } from '../output/text.ts';
import { shownKey } from '../state/change-text.ts';
import { refuseMistyped } from './mistyped.ts';
import { type Program, programsOf } from './programs.ts';
import { driftOf, type Situation, situationOf } from './release-plan.ts';
import { placeOf } from './releases.ts';

interface Row extends Program {
  /** The release that it should run. */
  readonly due: number;
}

/** Whether it has the values that it should have. It can run the release and refuse what the keys have become since. */
const isWell = ({ runs, due, refuses }: Row): boolean => runs === due && refuses === undefined;

/** Exit code if a program does not run what it should. */
const DIFFERS = 2;

export function addStatusCommand(config: Command, context: Context): void {
  takesBytes(config.command('status [args...]'))
    .usage('[<prefix>] [options]')
    .description('Shows which programs run which release; exit code 2 if one does not run what it should')
    .option('--all', 'list every program, not only those unlike the others')
    .action((args: string[], { all = false }: { all?: boolean }) => status(context, args, all));
}

async function status(context: Context, args: readonly string[], all: boolean): Promise<void> {
  const { format } = context.globals;
  if (format !== 'simple' && format !== 'json') throw unsupported(format);
  if (args.length > 1) throw new CommandError('config status takes one prefix', Exit.BAD_ARGUMENTS);
  if (args.length === 1) await refuseMistyped(context, args[0]!);
  const prefixes = args.length === 1 ? [placeOf(args[0]!).prefix] : await configurations(context);
  const rows: object[] = [];
  for (const prefix of prefixes) {
    const situation =
      args.length === 1 ? await situationOf(context, prefix) : await situationOrWarning(context, prefix);
    if (situation === undefined || situation.isDamaged) context.exitCode = DIFFERS;
    if (situation === undefined) continue;
    if (situation.configuration.record === undefined) throw await withoutReleases(context, prefix);
    const programs = (await programsOf(context, prefix)).map((program) => ({
      ...program,
      due: dueOf(situation, program),
    }));
    if (!programs.every(isWell)) context.exitCode = DIFFERS;
    if (format === 'json') rows.push(jsonOf(situation, programs));
    else for (const line of linesOf(situation, programs, { all, named: args.length === 0 })) context.print(line);
  }
  if (format === 'json') context.print(JSON.stringify(args.length === 1 ? rows[0] : rows));
  else if (prefixes.length === 0) context.print('There are no releases yet: rosterctl config publish PREFIX -m WHY');
}

/** One unreadable configuration must not hide the others. */
async function situationOrWarning(context: Context, prefix: ByteString): Promise<Situation | undefined> {
  try {
    return await situationOf(context, prefix);
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    context.warn(`Warning: skipped ${shownKey(prefix)}: ${error.message}`);
    return undefined;
  }
}

async function configurations(context: Context): Promise<ByteString[]> {
  const found: ByteString[] = [];
  const range = prefixRange(CONFIGURATIONS_PREFIX);
  for await (const { kvs } of pagesOf(context.client, range, 0, context.call, { keys_only: true })) {
    for (const { key } of kvs) if (key.endsWith('/')) found.push(key.slice(CONFIGURATIONS_PREFIX.length));
  }
  return found;
}

async function withoutReleases(context: Context, prefix: ByteString): Promise<CommandError> {
  const failure = new CommandError(`${shownKey(prefix)} has no releases yet`, Exit.INVALID_INPUT);
  const others = (await configurations(context)).slice(0, 5).map(shownKey);
  if (others.length > 0) failure.hint = `these have some: ${others.join(', ')}`;
  return failure;
}

function dueOf({ configuration }: Situation, program: Program): number {
  const { canary, record, prefix } = configuration;
  if (canary !== undefined && takesPart(canary, byteStringToUtf8(prefix), program)) return canary.release;
  return record!.release;
}

function linesOf(
  situation: Situation,
  programs: readonly Row[],
  { all, named }: { all: boolean; named: boolean },
): string[] {
  const { prefix, record, canary } = situation.configuration;
  const lines = [record!.release, ...(canary === undefined ? [] : [canary.release])].flatMap((release) => {
    const due = programs.filter((program) => program.due === release);
    const running = due.filter(({ runs }) => runs === release);
    const unlike = due.filter((program) => !isWell(program));
    const trial = release === canary?.release ? ' (a trial)' : '';
    const count = due.length === 0 ? 'no program tells that it runs it' : `${running.length} of ${due.length} run it`;
    return [
      `Release ${release}: ${count}${trial}.`,
      ...unlike.map(({ name, runs, refuses }) => {
        if (runs === release) return `  ${name} runs ${runs}, but refuses the keys as they are: ${refuses!.why}`;
        const why = refuses === undefined ? '' : `, because it refuses ${refuses.release}: ${refuses.why}`;
        return `  ${name} runs ${runs === 0 ? 'none' : runs}${why}`;
      }),
      ...(all ? running.filter(isWell).map(({ name }) => `  ${name}`) : []),
    ];
  });
  const drifted = driftOf(situation);
  if (drifted.length > 0) lines.push(`Changed without a release: ${drifted.map(shownKey).join(', ')}`);
  return named ? [`${shownKey(prefix)}`, ...lines.map((line) => `  ${line}`)] : lines;
}

function jsonOf(situation: Situation, programs: readonly Row[]): object {
  const { prefix, record, canary } = situation.configuration;
  const name = (key: ByteString) => keyJson(byteStringToText(key));
  return {
    prefix: name(prefix),
    release: record!.release,
    ...(canary !== undefined && { canary: canary.release }),
    programs: programs.map(({ name: program, labels, runs, due, refuses }) => {
      return { name: program, labels, runs, due, ...(refuses !== undefined && { refuses }) };
    }),
    changed: driftOf(situation).map(name),
  };
}
