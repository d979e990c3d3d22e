/** Failed enrollments, revoked nodes and enrolled hosts, which only root can read. */
import type { JSX } from 'preact';
import { ErrorMessage } from '../../components/error-message.tsx';
import { formatLastUse, RecordTable } from '../../components/record-table.tsx';
import { describeEnrollmentFailure, describeUncheckedMembers } from '../../fleet/enrollment.ts';
import { cluster, clusterError } from '../../fleet/members.ts';
import { escapeInvisible } from '../../store/bytes.ts';
import { useCredentials } from '../../store/credentials.ts';
import { formatDayAndTime } from '../../text/relative-time.ts';
import { t } from '../../text/text.ts';

interface SearchProps {
  /** Whether a row with this text matches the search. */
  readonly matches: (text: string) => boolean;
}

/** Like other problems, these appear only if there are any. */
export function FailedEnrollments({ matches }: SearchProps): JSX.Element {
  const warning =
    clusterError.value === undefined ? describeUncheckedMembers() : t('Failed to check for hosts that cannot enroll.');
  const rows = (cluster.value?.enrollment?.failures ?? []).flatMap((failure) =>
    failure.hosts.map((name) => ({ name, failure })),
  );
  return (
    <>
      {warning === '' ? null : <p class="part warn">{warning}</p>}
      {rows.length === 0 ? null : (
        <div class="failed">
          <RecordTable
            title={t('Failed enrollments')}
            all={rows}
            filter={({ name }) => matches(name)}
            nameTitle={t('Host (unverified)')}
            columns={[[t('Reason'), ({ failure }) => describeEnrollmentFailure(failure)]]}
            emptyText=""
          />
        </div>
      )}
    </>
  );
}

export function HostCredentials({ matches }: SearchProps): JSX.Element {
  const { credentials, error } = useCredentials();
  if (error !== undefined) {
    return (
      <div class="part">
        <ErrorMessage what={t('Failed to load enrolled hosts and revoked nodes.')} error={error} />
      </div>
    );
  }
  return (
    <>
      <RecordTable
        title={t('Revoked nodes')}
        all={credentials?.revokedNodes}
        filter={({ name }) => matches(name)}
        nameTitle={t('Node')}
        columns={[[t('Revoked'), ({ revoked }) => formatDayAndTime(revoked)]]}
        emptyText={t('No nodes are revoked.')}
      />
      <RecordTable
        title={t('Enrolled hosts')}
        all={credentials?.hosts}
        filter={({ name, pool, token }) => matches(`${name} ${pool} ${token ?? ''}`)}
        nameTitle={t('Host')}
        columns={[
          [t('Pool'), ({ pool }) => escapeInvisible(pool)],
          [t('Token'), ({ token }) => token ?? t('Unknown')],
          [t('Enrolled'), ({ enrolled }) => formatDayAndTime(enrolled)],
          [t('Last used'), ({ lastUsed }) => formatLastUse(lastUsed)],
        ]}
        emptyText={t('No hosts are enrolled. Create a join token with rosterctl token create --join.')}
      />
    </>
  );
}
