/** Translates the model's release errors into rosterctl messages. */
import { ReleaseError } from '../../../model/releases/errors.ts';
import { formatDisplayKey, shellQuoteKey } from '../../changes/change-format.ts';
import { pluralize } from '../../changes/plan.ts';
import { CommandError, Exit } from '../../context/context.ts';
import { humanizeBytes } from '../../output/text.ts';

interface ErrorDescription {
  readonly message: string;
  readonly hint?: string;
  readonly exitCode?: number;
}

export const UNCHANGED_CANARY = "the canary proves nothing: it changes no canary instance's output";

/** Rethrows a ReleaseError as a CommandError, and other errors unchanged. */
export function rethrowForUser(error: unknown): never {
  if (!(error instanceof ReleaseError)) throw error;
  const { message, hint, exitCode } = describeError(error);
  const failure = new CommandError(message, exitCode);
  failure.hint = hint;
  throw failure;
}

function describeError({ prefix, problem }: ReleaseError): ErrorDescription {
  const name = formatDisplayKey(prefix);
  switch (problem.kind) {
    case 'no-keys':
      return { message: `no keys found under ${name}`, exitCode: Exit.INVALID_INPUT };
    case 'overlap':
      return {
        message: `${name} overlaps ${formatDisplayKey(problem.other)}, which already has releases`,
        hint: `use ${shellQuoteKey(problem.other)} instead, or prefixes that are not nested`,
      };
    case 'too-large-to-read':
      return { message: `cannot read ${name}: its values exceed ${humanizeBytes(problem.max)}` };
    case 'too-large':
      return {
        message: `${name} has ${humanizeBytes(problem.bytes)} of values; a release is limited to ${humanizeBytes(problem.max)}`,
        hint: 'split the configuration into smaller prefixes and publish each separately',
      };
    case 'too-many-changes':
      return {
        message: `cannot publish ${pluralize(problem.changes, 'change')}; a release is limited to ${pluralize(problem.max, 'change')}`,
        hint: 'run rosterctl apply without -m, then publish the result: rosterctl config publish PREFIX -m MESSAGE',
      };
    case 'canary-in-progress':
      return {
        message: `canary in progress for release ${problem.canary} of ${name}: nothing was changed`,
        hint: `run rosterctl config promote ${shellQuoteKey(prefix)} or rosterctl config abort ${shellQuoteKey(prefix)}`,
      };
    case 'interrupted':
      return {
        message: `${name} changed during the rollback, after ${problem.written} of ${pluralize(problem.changes, 'change')}`,
        hint: 'the configuration is partly rolled back; run the same command again to finish',
      };
    case 'no-stable-release':
      return {
        message: `a canary requires a stable release, and ${name} has none`,
        hint: `publish the current values first: rosterctl config publish ${shellQuoteKey(prefix)} -m MESSAGE`,
      };
    case 'no-subscribers':
      return {
        message: `no instances are subscribed to ${name}: nothing was published`,
        hint: 'to subscribe an instance, use client.config(PREFIX, { instance: NAME }) or roster confd --watch (on etcd, with --publish)',
      };
    case 'no-readers':
      return {
        message: `a canary would prove nothing, so nothing was published:\n  no instance ${problem.label === undefined ? '' : `with ${problem.label} `}reads a key that the release changes`,
        hint:
          problem.label === undefined
            ? 'publish the release without --canary'
            : 'select other instances, or use a count such as --canary 1',
      };
    case 'no-match':
      return {
        message: `no instance matches ${problem.label} (${problem.subscribers} subscribed): nothing was published`,
        exitCode: Exit.INVALID_INPUT,
      };
  }
}
