/** User-facing messages for the model's release errors. */
import { ReleaseError } from '../../model/releases/errors.ts';
import { toDisplayText } from '../store/bytes.ts';
import { ResponseError } from '../store/session.ts';
import { formatSize } from '../text/quantities.ts';
import { t } from '../text/text.ts';

export const preconditionFailed = (error: string): ResponseError => new ResponseError(412, { error });

/** Rethrows a ReleaseError as a translated ResponseError, and other errors unchanged. */
export function rethrowForUser(error: unknown): never {
  throw error instanceof ReleaseError ? preconditionFailed(describeError(error)) : error;
}

function describeError({ prefix, problem }: ReleaseError): string {
  const name = { prefix: toDisplayText(prefix) };
  switch (problem.kind) {
    case 'no-keys':
      return t('There are no keys under {prefix}.', name);
    case 'overlap':
      return t('{prefix} already has releases, and configurations cannot be nested.', {
        prefix: toDisplayText(problem.other),
      });
    case 'too-large-to-read':
      return t('The values under {prefix} exceed {max}.', { ...name, max: formatSize(problem.max) });
    case 'too-large':
      return t('The values total {size}; a release is limited to {max}.', {
        size: formatSize(problem.bytes),
        max: formatSize(problem.max),
      });
    case 'too-many-changes':
      return t('Cannot change {n} keys in one release (limit: {max}).', { n: problem.changes, max: problem.max });
    case 'canary-in-progress':
      return t('Canary in progress for release {n}. Promote or abort it first.', { n: problem.canary });
    case 'interrupted':
      return t('The configuration changed after {n} of {total} keys were rolled back. Roll back again to finish.', {
        n: problem.written,
        total: problem.changes,
      });
    case 'no-stable-release':
      return t('A canary requires a stable release. Publish one first.');
    case 'no-subscribers':
      return t('No instances are subscribed to {prefix}.', name);
    case 'no-readers':
      return t('A canary would prove nothing: none of its instances reads a key that the release changes.');
    case 'no-match':
      return t('No instances match {label}.', { label: problem.label });
  }
}
