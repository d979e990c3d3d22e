/** Connects key-writer.ts to the page's session, and translates its rejections. */
import { formatConfigurationKey } from '../../model/releases/key-layout.ts';
import { RELEASES_PREFIX } from '../../model/releases/prefixes.ts';
import { getCanaryRelease, type ReleaseState } from '../../model/releases/state.ts';
import type { LimitErrors } from '../../model/transfer/batches.ts';
import { preconditionFailed, rethrowForUser } from '../releases/errors.ts';
import { publishChanges } from '../releases/publish.ts';
import { ReadableConsoleStore } from '../releases/reader.ts';
import { type Bytes, toDisplayText } from '../store/bytes.ts';
import { mayRead, mayReadKey, mayWrite } from '../store/permissions.ts';
import { flattenEdits, type ReviewedEdit } from '../store/reviewed-edit.ts';
import { ResponseError } from '../store/session.ts';
import { formatSize } from '../text/quantities.ts';
import { t } from '../text/text.ts';
import {
  type AffectedConfiguration,
  readAffectedConfigurations,
  type WriteContext,
  WriteRejection,
  type WriteRequest,
  writeEdits,
} from './key-writer.ts';

const limitErrors: LimitErrors = {
  findLimit(error) {
    if (!(error instanceof ResponseError)) return undefined;
    if (error.message.includes('too many operations')) return 'operations';
    return error.status === 413 || /request is too large|larger than max/.test(error.message) ? 'bytes' : undefined;
  },
  describeOversized: ({ key, bytes }) =>
    new ResponseError(413, {
      error: t('{key} has {size}, which exceeds the request size limit.', {
        key: toDisplayText(key),
        size: formatSize(bytes),
      }),
      hint: t('Raise --max-request-bytes on the members, and try again.'),
    }),
};

const mayPublish = (prefix: Bytes): boolean =>
  [prefix, formatConfigurationKey(prefix), RELEASES_PREFIX + prefix].every((each) => mayRead(each) && mayWrite(each));

function createContext(reason: string): WriteContext {
  return {
    store: new ReadableConsoleStore(reason),
    limitErrors,
    mayReadKey,
    mayPublish,
    async publish(configuration, changes, selector) {
      await publishChanges(configuration, changes, reason, selector);
    },
  };
}

export const loadAffectedConfigurations = (edits: readonly ReviewedEdit[]): Promise<AffectedConfiguration[]> =>
  readAffectedConfigurations(createContext(''), edits).catch(rethrowForUser);

export interface SubmitOptions {
  readonly reason: string;
  /** Replaces the default message for a key that has changed since it was reviewed. */
  readonly conflict?: string | undefined;
  readonly onProgress?: (written: number, total: number) => void;
}

export async function submitWrite(
  request: WriteRequest,
  { reason, conflict, onProgress }: SubmitOptions,
): Promise<void> {
  const total = flattenEdits(request.edits).length;
  let written = 0;
  try {
    await writeEdits(createContext(reason), request, (count) => {
      written = count;
      onProgress?.(count, total);
    });
  } catch (error) {
    const isOwn = error instanceof WriteRejection;
    const message =
      isOwn && (error.kind === 'key-changed' && conflict ? conflict : describeRejection(error.kind, error.state));
    const failure = message === false ? error : preconditionFailed(message);
    if (written === 0 || !(failure instanceof ResponseError)) rethrowForUser(failure);
    const progress = t('The operation stopped after {n} of {all} keys.', { n: written, all: total });
    throw new ResponseError(failure.status, {
      error: failure.message,
      hint: `${progress} ${failure.hint ?? ''}`.trim(),
    });
  }
}

export function describeRejection(kind: WriteRejection['kind'], state: ReleaseState | undefined): string {
  const values = { prefix: toDisplayText(state?.prefix ?? ''), n: (state && getCanaryRelease(state)) ?? 0 };
  switch (kind) {
    case 'key-changed':
      return t('A key has been modified since you reviewed it.');
    case 'configuration-changed':
      return t('The configuration has changed. Review it and try again.');
    case 'no-canary':
      return t('A canary requires a stable release. Publish one first.');
    case 'canary':
      return t('Canary in progress for release {n}. Promote or abort it first.', values);
    case 'permission':
      return t('You do not have permission to publish releases of {prefix}.', values);
    case 'empty':
      return t('A release cannot delete every key of {prefix}.', values);
    case 'records':
      return t('A release cannot change the release records of {prefix}.', values);
  }
}
