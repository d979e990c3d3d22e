/** Lists tokens, the active ones first. */
import type { JSX } from 'preact';
import { ErrorMessage } from '../../components/error-message.tsx';
import { formatLastUse, RecordTable } from '../../components/record-table.tsx';
import { escapeInvisible } from '../../store/bytes.ts';
import { type ListedToken, useCredentials } from '../../store/credentials.ts';
import { formatDayAndTime } from '../../text/relative-time.ts';
import { t } from '../../text/text.ts';

export function Tokens(): JSX.Element {
  const { credentials, error } = useCredentials();
  return (
    <div class="tokens">
      {error === undefined ? (
        <RecordTable
          title={t('Tokens')}
          all={credentials?.tokens}
          nameTitle={t('Name')}
          columns={[
            [t('Kind'), ({ kind }) => ({ api: 'API', login: t('Login'), join: t('Join') })[kind]],
            [t('User or pool'), ({ user }) => escapeInvisible(user)],
            [t('Expires'), formatExpiry],
            [t('Last used'), ({ lastUsed }) => formatLastUse(lastUsed)],
          ]}
          emptyText={t('No tokens. Create one with rosterctl token create.')}
        />
      ) : (
        <ErrorMessage what={t('Failed to load tokens.')} error={error} />
      )}
    </div>
  );
}

function formatExpiry({ state, expires }: ListedToken): JSX.Element | string {
  if (state !== 'active') return <span class="warn">{state === 'revoked' ? t('Revoked') : t('Expired')}</span>;
  return expires === null ? t('Never') : formatDayAndTime(expires);
}
