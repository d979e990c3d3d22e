/** The programs that tell which release they run, and the choice of those that try one first. */
import { type Instance, shareOf, takesPart } from '../../client/config/canary.ts';
import { type ByteString, byteStringToUtf8 } from '../../core/util/bytes.ts';
import { PROGRAMS_PREFIX, type ProgramRecord, type Refusal, readProgram } from '../../model/releases/program.ts';
import { PUBLISHED_PREFIX, readRenderer } from '../../model/renderer-report.ts';
import type { CanaryRecord } from '../../model/releases/release.ts';
import { CommandError, type Context, Exit } from '../context.ts';
import { readRecords } from '../keys/read-records.ts';
import { shownKey } from '../state/change-text.ts';

export interface Program extends Instance {
  /** The release that it runs of the configuration; 0: none. */
  readonly runs: number;
  readonly refuses: Refusal | undefined;
}

/**
 * Those that follow the configuration, sorted by name. All files of a host are one of them, together with the program of
 * the same name.
 */
export async function programsOf(context: Context, prefix: ByteString): Promise<Program[]> {
  const found = new Map<string, Program>();
  const name = byteStringToUtf8(prefix);
  const add = (own: string, { runs, refuses, labels }: ProgramRecord) => {
    if (runs[name] === undefined && refuses[name] === undefined) return;
    const program = { name: own, labels, runs: runs[name] ?? 0, refuses: refuses[name] };
    const other = found.get(own);
    found.set(own, other === undefined ? program : joined(program, other));
  };
  const applications = await readRecords(context, PROGRAMS_PREFIX, (key, text) => {
    const record = readProgram(text);
    return record && { ...record, own: key.slice(PROGRAMS_PREFIX.length) };
  });
  for (const record of applications) add(record.own, record);
  for (const record of await readRecords(context, PUBLISHED_PREFIX, readRenderer)) {
    add(record.node, { ...record, labels: {} });
  }
  return [...found.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** It runs a release when all of its parts do: until then, it counts with the earlier one. */
function joined(a: Program, b: Program): Program {
  const refuses = [a, b].find((one) => one.refuses !== undefined)?.refuses;
  return { name: a.name, labels: { ...a.labels, ...b.labels }, runs: Math.min(a.runs, b.runs), refuses };
}

const COUNT = /^(\d{1,6})(%)?$/;
const LABEL = /^([^=]+)=(.*)$/;

/** `text` is a number, a share such as `10%`, or a label such as `zone=a` or `instance=web-2`. */
export function canaryOf(
  text: string,
  prefix: ByteString,
  release: number,
  programs: readonly Program[],
): { canary: CanaryRecord; chosen: readonly Program[] } {
  const [, digits, percent] = COUNT.exec(text) ?? [];
  const [, label, value] = LABEL.exec(text) ?? [];
  const name = byteStringToUtf8(prefix);
  if (digits === undefined && label === undefined) {
    throw new CommandError(`--canary ${text}: expected 2, 10%, zone=a or instance=NAME`, Exit.BAD_ARGUMENTS);
  }
  if (programs.length === 0) {
    const failure = new CommandError(`no program tells that it follows ${shownKey(prefix)}: nothing was published`);
    failure.hint =
      'those take part that say who they are: client.config(PREFIX, { instance: NAME }), roster confd --publish state';
    throw failure;
  }
  let canary: CanaryRecord = { release, labels: { [label ?? '']: value ?? '' } };
  if (digits !== undefined) {
    const wanted = percent === undefined ? Number(digits) : Math.ceil((programs.length * Number(digits)) / 100);
    const shares = programs.map((program) => shareOf(name, release, program.name)).sort();
    canary = { release, upTo: shares[Math.min(Math.max(wanted, 1), shares.length) - 1]! };
  }
  const chosen = programs.filter((program) => takesPart(canary, name, program));
  if (chosen.length === 0) {
    throw new CommandError(
      `none of ${programs.length} programs has ${text}: nothing was published`,
      Exit.INVALID_INPUT,
    );
  }
  return { canary, chosen };
}
