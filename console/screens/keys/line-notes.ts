import { useEffect, useState } from 'preact/hooks';
import { blameLines } from '../../components/blame.ts';
import { findCommonFormat, toEditorText, type ValueFormat } from '../../components/format.ts';
import type { LineNote, Notes } from '../../components/line-notes.ts';
import { formatAuthorName } from '../../fleet/problems.ts';
import { formatDayOrTime } from '../../text/relative-time.ts';
import { t } from '../../text/text.ts';
import type { KeyVersion, OpenKey } from './open-key.ts';

/** Debounce delay before blame is recomputed while typing. */
const DEBOUNCE_MS = 200;

/** Returns blame annotations for the lines of `text`, based on the loaded history. */
export function useLineNotes(open: OpenKey, text: string, format: ValueFormat): Notes {
  const [notes, setNotes] = useState<Notes>([]);
  const versions = open.versions.value;
  const hasFullHistory = open.end.value === 'first';
  const isDraft = open.draft.value !== undefined;
  useEffect(() => {
    const timer = setTimeout(
      () => setNotes(buildNotes(text, isDraft, versions, hasFullHistory, format)),
      isDraft ? DEBOUNCE_MS : 0,
    );
    return () => clearTimeout(timer);
  }, [text, isDraft, versions, hasFullHistory, format]);
  return notes;
}

function buildNotes(
  text: string,
  isDraft: boolean,
  versions: readonly KeyVersion[],
  hasFullHistory: boolean,
  format: ValueFormat,
): Notes {
  // Versions from before a deletion get no credit for lines written after it.
  const deletionIndex = versions.findIndex(({ pair }) => pair === undefined);
  const sinceCreation = deletionIndex < 0 ? versions : versions.slice(0, deletionIndex);
  const texts = sinceCreation.map(({ pair }) => pair!.value);
  if (format === 'hex' || findCommonFormat(format, ...texts) === 'hex' || sinceCreation.length === 0) return [];
  const all = [...(isDraft ? [text] : []), ...texts.map((value) => toEditorText(value, format))];
  const writers = blameLines(all, hasFullHistory || deletionIndex >= 0);
  const lines = all[0]!.split('\n');
  let last: number | undefined;
  return writers.map((writer, i): LineNote | undefined => {
    // Skip lines with only brackets or punctuation, whose authorship is meaningless.
    if (writer === undefined || !/[\p{L}\p{N}]/u.test(lines[i]!)) return undefined;
    const isFirst = writer !== last;
    last = writer;
    const version = sinceCreation[isDraft ? writer - 1 : writer];
    if (version === undefined) return { text: isFirst ? t('Unsaved') : '', kind: 'mine' };
    const { author, time } = version.change;
    const words = [formatAuthorName(author), time === undefined ? '' : formatDayOrTime(time)].filter(
      (word) => word !== '',
    );
    return {
      text: isFirst ? words.join(', ') : '',
      kind: version === versions[0] && sinceCreation.length > 1 ? 'new' : 'old',
    };
  });
}
