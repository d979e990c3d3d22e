import type { JSX } from 'preact';
import { StoreError } from '../store/session.ts';
import { t } from '../text/text.ts';

/** Says what failed, quotes the store, and repeats its advice. */
export function Wrong({ what, error }: { what: string; error: unknown }): JSX.Element {
  const hint = error instanceof StoreError ? error.hint : undefined;
  // What `fetch` throws if there is no answer.
  const unreachable = error instanceof TypeError;
  return (
    <div class="wrong" role="alert">
      <b>{what}</b>
      <code>{unreachable ? t('The server is unreachable.') : (error as Error).message}</code>
      {hint === undefined ? null : <p>{hint}</p>}
    </div>
  );
}
