import { useEffect, useState } from 'preact/hooks';
import { personOf } from '../../fleet/problems.ts';
import { commonFormat, type Format, toEditor } from '../../parts/format.ts';
import type { Note, Notes } from '../../parts/line-notes.ts';
import { lineWriters } from '../../parts/line-writers.ts';
import { t } from '../../text/text.ts';
import { day } from '../../text/when.ts';
import type { OpenKey, Version } from './open-key.ts';

/** Debounce delay before blame is recomputed while typing. */
const PAUSE_MS = 200;

/** Returns blame annotations for the lines of `text`, based on the loaded history. */
export function useLineNotes(open: OpenKey, text: string, format: Format): Notes {
  const [notes, setNotes] = useState<Notes>([]);
  const versions = open.versions.value;
  const isWhole = open.end.value === 'first';
  const isDraft = open.draft.value !== undefined;
  useEffect(() => {
    const timer = setTimeout(() => setNotes(notesOf(text, isDraft, versions, isWhole, format)), isDraft ? PAUSE_MS : 0);
    return () => clearTimeout(timer);
  }, [text, isDraft, versions, isWhole, format]);
  return notes;
}

function notesOf(
  text: string,
  isDraft: boolean,
  versions: readonly Version[],
  isWhole: boolean,
  format: Format,
): Notes {
  // Versions from before a deletion get no credit for lines written after it.
  const gone = versions.findIndex(({ pair }) => pair === undefined);
  const life = gone < 0 ? versions : versions.slice(0, gone);
  const texts = life.map(({ pair }) => pair!.value);
  if (format === 'hex' || commonFormat(format, ...texts) === 'hex' || life.length === 0) return [];
  const all = [...(isDraft ? [text] : []), ...texts.map((value) => toEditor(value, format))];
  const writers = lineWriters(all, isWhole || gone >= 0);
  const lines = all[0]!.split('\n');
  let last: number | undefined;
  return writers.map((writer, i): Note | undefined => {
    // Skip lines with only brackets or punctuation, whose authorship is meaningless.
    if (writer === undefined || !/[\p{L}\p{N}]/u.test(lines[i]!)) return undefined;
    const isFirst = writer !== last;
    last = writer;
    const version = life[isDraft ? writer - 1 : writer];
    if (version === undefined) return { text: isFirst ? t('Unsaved') : '', kind: 'mine' };
    const { author, time } = version.change;
    const words = [personOf(author), time === undefined ? '' : day(time)].filter((word) => word !== '');
    return { text: isFirst ? words.join(', ') : '', kind: version === versions[0] && life.length > 1 ? 'new' : 'old' };
  });
}
