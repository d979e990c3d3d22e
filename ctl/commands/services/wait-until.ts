/** Waits until services and nodes meet a condition. */
import { InvalidArgumentError, Option } from 'commander';
import { formatDuration, parseDuration } from '../../../lib/flags/duration.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { type FleetReadScope, type FleetView, readFleet } from './read-fleet.ts';
import { watchFleet } from './watch-fleet.ts';

export const WAIT_TIMEOUT_MS = 120_000;
const TIMEOUT_MS_MAX = 24 * 3_600_000;

export type PollVerdict<T> =
  { readonly state: 'done'; readonly result: T } | { readonly state: 'pending' | 'failed'; readonly reason: string };

export function createTimeoutOption(
  description = `how long to wait (default: ${formatDuration(WAIT_TIMEOUT_MS)})`,
): Option {
  return new Option('--timeout <duration>', description).argParser((text) => {
    const ms = parseDuration(text);
    if (ms === undefined || ms > TIMEOUT_MS_MAX)
      throw new InvalidArgumentError('Expected a duration up to 24h, such as 90s.');
    return Math.ceil(ms);
  });
}

/** Rejects if the verdict is `failed`, or is still `pending` after `timeoutMs`. */
export async function waitUntil<T>(
  context: Context,
  scope: FleetReadScope,
  timeoutMs: number,
  evaluate: (view: FleetView) => PollVerdict<T>,
): Promise<T> {
  const verdict = await pollUntil(context, scope, timeoutMs, evaluate);
  if (verdict.state === 'done') return verdict.result;
  const timeoutNote = verdict.state === 'pending' ? `timed out after ${formatDuration(timeoutMs)}: ` : '';
  throw new CommandError(timeoutNote + sanitizeForTerminal(verdict.reason));
}

/**
 * Resolves to the first verdict that is not `pending`, or to the last one after `timeoutMs`. The watches behind a live view
 * lag by different amounts, so the final verdict is confirmed with a read at a single revision.
 */
export async function pollUntil<T>(
  context: Context,
  scope: FleetReadScope,
  timeoutMs: number,
  evaluate: (view: FleetView) => PollVerdict<T>,
): Promise<PollVerdict<T>> {
  const timeout = new AbortController();
  const timer = setTimeout(() => timeout.abort(), Math.max(timeoutMs, 0));
  try {
    const first = await readFleet(context, scope);
    let verdict = evaluate(first);
    if (verdict.state === 'pending') {
      const signal = AbortSignal.any([context.io.signal, timeout.signal]);
      for await (const view of watchFleet(context, scope, first.prefixes, signal)) {
        verdict = evaluate(view);
        if (verdict.state !== 'pending') verdict = evaluate(await readFleet(context, scope));
        if (verdict.state !== 'pending') break;
      }
    }
    return verdict;
  } finally {
    clearTimeout(timer);
  }
}
