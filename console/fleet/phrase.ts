/** Sentences with highlighted segments, and the time formats used in them. */
import { formatTime, language, t } from '../text/text.ts';

export interface PhraseSegment {
  readonly text: string;
  /** Whether the segment is highlighted because it states the problem. */
  readonly marked: boolean;
}

export type Phrase = readonly PhraseSegment[];
export type PhraseValues = Readonly<Record<string, string | number>>;

/** `template` is a translated string with unfilled placeholders. Text between two `*` is highlighted. */
export function buildPhrase(template: string, values: PhraseValues = {}): Phrase {
  return template
    .split('*')
    .flatMap((part, i) => (part === '' ? [] : [{ text: t(part, values), marked: i % 2 === 1 }]));
}

export const toPlainText = (pieces: Phrase): string => pieces.map(({ text }) => text).join('');

const DAY_MS = 86_400_000;

/** Formats a past time for use in a sentence, including the day unless it is today. */
export function formatPastTime(ms: number, now: number = Date.now()): string {
  const date = new Date(ms);
  if (date.toDateString() === new Date(now).toDateString()) return formatTime(ms);
  const day: Intl.DateTimeFormatOptions =
    now - ms < 6 * DAY_MS ? { weekday: 'long' } : { day: 'numeric', month: 'short' };
  return date.toLocaleString(language.value, { ...day, hour: '2-digit', minute: '2-digit', hourCycle: 'h23' });
}
