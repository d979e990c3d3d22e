/** What checks and programs say, in one line for people. Their full words are shown beside it. */
import { readTime } from '../../model/fleet/instance-status.ts';
import type { ReportedStaleness } from '../../model/fleet/node-record.ts';
import type { FailedCheck } from '../../model/services/failure.ts';
import { fromText, shown } from '../store/bytes.ts';
import { t } from '../text/text.ts';
import type { RenderedFile } from './files.ts';
import { moment } from './phrase.ts';
import type { Instance } from './services.ts';

/** The port that refuses connections, if that is what the check found. */
export const refusedPort = (output: string): string | undefined => /\bECONNREFUSED\b.*:(\d+)$/.exec(output)?.[1];

/** As a sentence of its own. */
export function findingOf({ check, output }: FailedCheck): string {
  const port = refusedPort(output);
  return port === undefined ? `${check}: ${output}` : t('Connection refused on port {port}.', { port });
}

/** Why the new content of a file was refused, in one sentence. */
export function refusalOf({ refused, program }: Pick<RenderedFile, 'refused' | 'program'>): string {
  if (refused === undefined) return '';
  const reason = gistOf(refused.message);
  if (refused.step === 'reload') return t('Reload failed: {reason}.', { reason });
  if (refused.step !== 'check') return t('Rendering failed: {reason}.', { reason });
  return program === undefined
    ? t('Validation failed: {reason}.', { reason })
    : t('{program} rejected the file: {reason}.', { program, reason });
}

/** Marks of the lines that name the mistake, in the output of nginx, HAProxy and others. */
const MISTAKE = /\b(?:alert|emerg|crit|fatal|error)\b/i;
/** What such a line begins with: the program, the level, the number of the process. */
const PREAMBLE = /^(?:[\w-]+: )?\[\w+\]\s*(?:\(\d+\)\s*:\s*)?(?:config\s*:\s*)?/;
/** The file has a temporary name while it is checked. */
const PLACE = /^parsing \[[^\]]*:(\d+)\]\s*:\s*/;
const GIST_MAX = 160;

/** The line that says what is wrong, without the command and its exit status. */
export function gistOf(message: string): string {
  const output = message.replace(/^[\s\S]*?\bexit status \d+(?:: |$)/, '') || message;
  const lines = output.split('\n').filter((line) => line.trim() !== '');
  const line = (lines.find((each) => MISTAKE.test(each)) ?? lines[0] ?? '')
    .replace(PREAMBLE, '')
    .replace(PLACE, (_, n: string) => `${t('line {n}', { n })}: `)
    .trim()
    .replace(/\.$/, '');
  return line.length > GIST_MAX ? `${line.slice(0, GIST_MAX)}…` : line;
}

export const describeError = ({ key, reason }: Instance['errors'][number]): string =>
  `${shown(fromText(key))}: ${reason}`;

export function describeStaleness({ reader, cause, since }: ReportedStaleness): string {
  const time = readTime(since);
  return time === undefined
    ? t('The {reader} reader has never been current: {cause}.', { reader, cause })
    : t('The {reader} reader has been stale since {time}: {cause}.', { reader, cause, time: moment(time) });
}
