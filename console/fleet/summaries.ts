/** One-line summaries of check and application output. The full output is shown alongside them. */
import { type InstanceStatus, parseTime } from '../../model/fleet/instance-status.ts';
import type { ReportedStaleness } from '../../model/fleet/node-record.ts';
import type { FailedCheck } from '../../model/services/failure.ts';
import { fromText, toDisplayText } from '../store/bytes.ts';
import { t } from '../text/text.ts';
import type { RenderedFile } from './files.ts';
import { formatPastTime } from './phrase.ts';

/** Returns the port from a connection-refused error, if the output contains one. */
export const parseRefusedPort = (output: string): string | undefined => /\bECONNREFUSED\b.*:(\d+)$/.exec(output)?.[1];

/** Describes a failed check as a standalone sentence. */
export function describeFailedCheck({ check, output }: FailedCheck): string {
  const port = parseRefusedPort(output);
  return port === undefined ? `${check}: ${output}` : t('Connection refused on port {port}.', { port });
}

/** Explains in one sentence why a file's new content was rejected. */
export function describeFileFailure({ refused, program }: Pick<RenderedFile, 'refused' | 'program'>): string {
  if (refused === undefined) return '';
  const reason = summarizeError(refused.message);
  if (refused.step === 'reload') return t('Reload failed: {reason}.', { reason });
  if (refused.step === 'write') return t('Writing the file failed: {reason}.', { reason });
  if (refused.step !== 'check') return t('Rendering failed: {reason}.', { reason });
  return program === undefined
    ? t('Validation failed: {reason}.', { reason })
    : t('{program} rejected the file: {reason}.', { program, reason });
}

/** Matches error lines in the output of nginx, HAProxy and similar tools. */
const ERROR_LINE = /\b(?:alert|emerg|crit|fatal|error)\b/i;
/** Matches error lines in the output of scripts, which often starts with a progress message. */
const FAILURE_LINE = /\b(?:fail(?:ed|ure)?|cannot|can't|denied|refused|invalid|not found|no such)\b/i;
/** Matches an error line's prefix: program name, log level and PID. */
const PREAMBLE = /^(?:[\w-]+: )?\[\w+\]\s*(?:\(\d+\)\s*:\s*)?(?:config\s*:\s*)?/;
/** Matches the file location, which is stripped because the file has a temporary name during the check. */
const FILE_LOCATION = /^parsing \[[^\]]*:(\d+)\]\s*:\s*/;
const SUMMARY_LENGTH_MAX = 160;

/** Extracts the error line, without the command and its exit status. */
export function summarizeError(message: string): string {
  const output = message.replace(/^[\s\S]*?\bexit status \d+(?:: |$)/, '') || message;
  const lines = output.split('\n').filter((line) => line.trim() !== '');
  const line = (
    lines.find((each) => ERROR_LINE.test(each)) ??
    lines.find((each) => FAILURE_LINE.test(each)) ??
    lines.at(-1) ??
    ''
  )
    .replace(PREAMBLE, '')
    .replace(FILE_LOCATION, (_, n: string) => `${t('line {n}', { n })}: `)
    .trim()
    .replace(/\.$/, '');
  return line.length > SUMMARY_LENGTH_MAX ? `${line.slice(0, SUMMARY_LENGTH_MAX)}…` : line;
}

export const describeError = ({ key, reason }: InstanceStatus['errors'][number]): string =>
  `${toDisplayText(fromText(key))}: ${reason}`;

export function describeStaleness({ reader, cause, since }: ReportedStaleness): string {
  const time = parseTime(since);
  return time === undefined
    ? t('The {reader} reader has never been current: {cause}.', { reader, cause })
    : t('The {reader} reader has been stale since {time}: {cause}.', { reader, cause, time: formatPastTime(time) });
}
