/** Folds an anonymous client's repeated writes to the same keys into one event. */
import { areClose, isUserEvent, listWrites, type TimelineChange, type TimelineEvent } from './event.ts';

/** The writes are one event, unless the client pauses for longer than this. */
export const REPEAT_GAP_MS = 60_000;

export const isRepeatable = (event: TimelineEvent): boolean =>
  event.kind === 'keys-changed' && !isUserEvent(event) && event.change.author.reason === '';

export const nameRun = ({ keys = [] }: TimelineEvent): string => keys.join('\n');

export function foldRepeats(actions: readonly TimelineEvent[]): TimelineEvent[] {
  const folded: TimelineEvent[] = [];
  let runs = new Map<string, { at: number; first: TimelineEvent; laterWrites: TimelineChange[] }>();
  for (const event of actions) {
    const { change } = event;
    if (!isRepeatable(event)) {
      // Without times, any other action ends the runs, so that a later write is not shown before that action.
      if (change.author.time === undefined) runs = new Map();
      folded.push(event);
      continue;
    }
    const run = runs.get(nameRun(event));
    if (run === undefined || !areClose(run.laterWrites.at(-1) ?? run.first.change, change, REPEAT_GAP_MS)) {
      runs.set(nameRun(event), { at: folded.push(event) - 1, first: event, laterWrites: [] });
      continue;
    }
    const { at, first, laterWrites } = run;
    laterWrites.push(change);
    folded[at] = { ...first, laterWrites, repeats: laterWrites.length + 1, isSingleWrite: false };
  }
  return folded;
}

/** Returns the part of a folded event from revision `first` on, if there is any. */
export function selectRepeats(event: TimelineEvent, first: number): TimelineEvent | undefined {
  const { repeats: _, ...fields } = event;
  const [change, ...laterWrites] = listWrites(event).filter(({ revision }) => revision >= first);
  return (
    change && { ...fields, change, laterWrites, ...(laterWrites.length > 0 && { repeats: laterWrites.length + 1 }) }
  );
}
