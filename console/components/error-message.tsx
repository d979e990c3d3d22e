import type { JSX } from 'preact';
import { ResponseError } from '../store/session.ts';
import { t } from '../text/text.ts';

/** Shows what failed, along with the store's error message and hint. */
export function ErrorMessage({ what: title, error }: { what: string; error: unknown }): JSX.Element {
  const hint = error instanceof ResponseError ? error.hint : undefined;
  // `fetch` throws a TypeError if the server does not respond.
  const unreachable = error instanceof TypeError;
  return (
    <div class="wrong" role="alert">
      <b>{title}</b>
      <code>
        {unreachable ? t('The server is unreachable.') : (error as Error).message.replace(/^etcdserver: /, '')}
      </code>
      {hint === undefined ? null : <p>{hint}</p>}
    </div>
  );
}

/** The store or a proxy returns these statuses after a timeout or a lost leader, when a write may still commit. */
const UNKNOWN_OUTCOME_STATUSES: ReadonlySet<number> = new Set([502, 503, 504]);

/** Shows the error of a write. `what` is the heading only if the write is known to have been rejected. */
export function WriteError({ what, error }: { what: string; error: unknown }): JSX.Element {
  // `fetch` throws a TypeError whether the request or only its response was lost.
  const isUnknown =
    error instanceof TypeError || (error instanceof ResponseError && UNKNOWN_OUTCOME_STATUSES.has(error.status));
  return <ErrorMessage what={isUnknown ? t('The change may or may not have been applied.') : what} error={error} />;
}
