/** Finds the changes to the include files that pass a check together. */
import { ALL_HOSTS, GLOBAL, type IncludeFiles, type IncludeTexts } from './include-files.ts';

/** Resolves with the proxy's complaint, if it has one. Rejects if the check reaches no verdict. */
export type IncludeCheck = (texts: IncludeTexts) => Promise<string | undefined>;

export interface AdmittedIncludes {
  readonly accepted: IncludeTexts;
  /** Why each include differs from its file. */
  readonly rejections: ReadonlyMap<string, string>;
}

type Candidates = Pick<IncludeFiles, 'texts' | 'errors'>;

const listChanged = (previous: IncludeTexts, { texts, errors }: Candidates): string[] =>
  [...new Set([GLOBAL, ALL_HOSTS, ...previous.keys(), ...texts.keys()])].filter(
    (name) => !errors.has(name) && texts.get(name) !== previous.get(name),
  );

/** Tries all changes at once, because they may depend on each other, and then ever smaller parts. Rejects without a verdict. */
export async function admitChanges(
  previous: IncludeTexts,
  files: Candidates,
  check: IncludeCheck,
): Promise<AdmittedIncludes> {
  const { texts, errors } = files;
  const rejections = new Map(errors);
  let accepted = previous;
  const attempt = async (names: readonly string[]): Promise<void> => {
    if (names.length === 0) return;
    const kept = [...accepted].filter(([name]) => !names.includes(name));
    const candidate = new Map([...kept, ...[...texts].filter(([name]) => names.includes(name))]);
    const complaint = candidate.size === 0 ? undefined : await check(candidate);
    const [name] = names as [string];
    if (complaint === undefined) accepted = candidate;
    else if (names.length === 1) rejections.set(name, texts.has(name) ? complaint : `cannot be removed: ${complaint}`);
    else for (const half of [names.slice(0, names.length >> 1), names.slice(names.length >> 1)]) await attempt(half);
  };
  await attempt(listChanged(previous, files));
  // If the check fails without the rejected changes too, it says nothing about them.
  const complaint = rejections.size > errors.size ? await check(accepted) : undefined;
  if (complaint !== undefined) throw new Error(complaint);
  return { accepted, rejections };
}

export function rejectChanges(previous: IncludeTexts, files: Candidates, reason: string): AdmittedIncludes {
  const changed = listChanged(previous, files).map((name): [string, string] => [name, reason]);
  return { accepted: previous, rejections: new Map([...files.errors, ...changed]) };
}
