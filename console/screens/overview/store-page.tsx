/** The store page: member metrics, the load on the connected member, and storage usage. */
import { signal } from '@preact/signals';
import type { JSX } from 'preact';
import { Icon } from '../../components/icon.tsx';
import { cluster, refreshCluster } from '../../fleet/members.ts';
import { PhraseText } from '../../fleet/problem-banner.tsx';
import { problems } from '../../fleet/problems.ts';
import { buildHref } from '../../routing/route.ts';
import type { Cluster, ClusterMember } from '../../store/cluster.ts';
import { isRoot } from '../../store/permissions.ts';
import { mayChange } from '../../store/session.ts';
import { formatDuration, formatSize } from '../../text/quantities.ts';
import { formatNumber, t } from '../../text/text.ts';
import { Chart } from './chart.tsx';
import { MemberChanges } from './member-changes.tsx';
import './store-page.css';

/** Raft lag, in log entries, above which a member is highlighted. */
const RAFT_LAG_MAX = 100;
/** Disk latency above this delays every write. */
const SLOW_DISK_MS = 25;

/** Whether the membership controls are shown. */
const isManagingMembers = signal(false);

export function Page(): JSX.Element {
  const { value } = cluster;
  const worst = problems.value.find(({ kind }) => kind === 'store');
  return (
    <main id="main" class="pad under">
      <a class="up" href={buildHref('overview')}>
        <Icon shape="back" />
        {t('Overview')}
      </a>
      <h1>{worst === undefined ? t('Cluster healthy') : <PhraseText phrase={worst.sentence} />}</h1>
      {worst === undefined || worst.why === '' ? null : <p class="soft">{worst.why}</p>}
      {value === undefined ? null : <ClusterDetails cluster={value} />}
    </main>
  );
}

function ClusterDetails({ cluster: { members, store, samples } }: { cluster: Cluster }): JSX.Element {
  return (
    <>
      <section class="part">
        <h2>{t('Members')}</h2>
        <Members members={members} />
        {mayChange() && isRoot() ? (
          <button
            type="button"
            class="link"
            aria-expanded={isManagingMembers.value}
            onClick={() => {
              isManagingMembers.value = !isManagingMembers.value;
            }}
          >
            {isManagingMembers.value ? t('Done') : t('Manage members…')}
          </button>
        ) : null}
        {isManagingMembers.value ? <MemberChanges members={members} onChanged={() => void refreshCluster()} /> : null}
      </section>
      <section class="part pair">
        <Chart
          title={t('Requests')}
          unit={t('per second')}
          minAxisTop={10}
          one={{ name: t('reads'), values: samples.map(({ reads }) => reads) }}
          two={{ name: t('writes'), values: samples.map(({ writes }) => writes) }}
        />
        <Chart
          title={t('Latency')}
          unit={t('milliseconds')}
          minAxisTop={2}
          one={{ name: 'p99', values: samples.map(({ p99 }) => p99) }}
          two={{ name: 'p50', values: samples.map(({ p50 }) => p50) }}
        />
      </section>
      <section class="part">
        <h2>{t('Storage')}</h2>
        <dl class="facts wide">
          <Stat name={t('Keys')}>{formatNumber(store.keys)}</Stat>
          <Stat name={t('Space used')}>
            {store.quota > 0
              ? t('{used} of {all}', { used: formatSize(store.bytes), all: formatSize(store.quota) })
              : formatSize(store.bytes)}
          </Stat>
          <Stat name={t('History')}>{t('from revision {n}', { n: store.firstRevision })}</Stat>
        </dl>
      </section>
    </>
  );
}

function Stat({ name, children }: { name: string; children: string }): JSX.Element {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{children}</dd>
    </div>
  );
}

const ROLES = { leader: 'Leader', follower: 'Follower', learner: 'Learner' } as const;

function Members({ members }: { members: readonly ClusterMember[] }): JSX.Element {
  return (
    <table class="members-table">
      <thead>
        <tr>
          <th>{t('Member')}</th>
          <th>{t('Role')}</th>
          <th class="n">{t('Raft lag')}</th>
          <th class="n">{t('Disk p99')}</th>
          <th class="n">{t('Size')}</th>
          <th class="n">{t('Uptime')}</th>
          <th class="n">{t('Version')}</th>
        </tr>
      </thead>
      <tbody>
        {members.map((member) => (
          <MemberRow key={member.id} {...member} />
        ))}
      </tbody>
    </table>
  );
}

function MemberRow(member: ClusterMember): JSX.Element {
  const { id, name, address: place, role, reachable, behind, diskMs, bytes, upSeconds, release, commit } = member;
  const none = <span class="none">·</span>;
  const isLagging = behind !== null && behind > RAFT_LAG_MAX;
  const isSlow = diskMs !== null && diskMs > SLOW_DISK_MS;
  return (
    <tr>
      <td class="clip">
        <b title={id}>{name || id}</b> <span class="mono soft">{place}</span>
      </td>
      <td>
        {reachable ? (
          t(ROLES[role])
        ) : (
          <span class="state bad">
            <Icon shape="fail" />
            {t('Unreachable')}
          </span>
        )}
      </td>
      <td class={isLagging ? 'n warn' : 'n'}>{behind === null || role === 'leader' ? none : formatNumber(behind)}</td>
      <td class={isSlow ? 'n warn' : 'n'}>
        {diskMs === null ? none : `${formatNumber(diskMs, { maximumFractionDigits: diskMs < 10 ? 1 : 0 })} ms`}
      </td>
      <td class="n">{bytes === null ? none : formatSize(bytes)}</td>
      <td class="n">{upSeconds === null ? none : formatDuration(upSeconds)}</td>
      <td class="n" title={commit}>
        {release || none}
      </td>
    </tr>
  );
}
