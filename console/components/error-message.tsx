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
      <code>{unreachable ? t('The server is unreachable.') : (error as Error).message}</code>
      {hint === undefined ? null : <p>{hint}</p>}
    </div>
  );
}
