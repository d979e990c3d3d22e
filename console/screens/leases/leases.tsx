/** The leases screen: leases, their attached keys, and the locks and elections built on them. */
import { signal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { Confirm } from '../../components/confirm.tsx';
import { ErrorMessage, WriteError } from '../../components/error-message.tsx';
import { Icon } from '../../components/icon.tsx';
import { KeyName } from '../../components/name.tsx';
import { Countdown, formatTimeLeft, isTtlLow, type TimeLeft } from '../../components/time-left.tsx';
import { buildHref, navigate, route } from '../../routing/route.ts';
import { type Bytes, toDisplayText } from '../../store/bytes.ts';
import { formatCallCommands } from '../../store/call-commands.ts';
import type { Pair } from '../../store/keys.ts';
import {
  findLockPrefix,
  formatLeaseId,
  type Lease,
  readLease,
  readLeaseIds,
  readQueue,
  revokeLease,
} from '../../store/leases.ts';
import { mayWriteKey } from '../../store/permissions.ts';
import { formatDuration } from '../../text/quantities.ts';
import { pluralize, t } from '../../text/text.ts';
import './leases.css';

const REFRESH_MS = 5000;
/** Maximum number of leases shown. Each one needs a separate request. */
const SHOWN_LEASES_MAX = 60;
/** Maximum number of keys listed per lease. */
const KEYS_MAX = 200;

const ids = signal<readonly string[] | undefined>(undefined);
const leases = signal<ReadonlyMap<string, Lease>>(new Map());
const failure = signal<unknown>(undefined);

async function refresh(): Promise<void> {
  if (document.hidden) return;
  try {
    const all = await readLeaseIds();
    const { selected } = route.value;
    const read = new Set([...all.slice(0, SHOWN_LEASES_MAX), ...all.filter((id) => formatLeaseId(id) === selected)]);
    const known = await Promise.all([...read].map(async (id) => [id, await readLease(id)] as const));
    ids.value = all;
    leases.value = new Map(known.filter(([, { left }]) => left >= 0));
    failure.value = undefined;
  } catch (error) {
    failure.value = error;
  }
}

export function Screen(): JSX.Element {
  useEffect(() => {
    void refresh();
    const timer = setInterval(() => void refresh(), REFRESH_MS);
    return () => clearInterval(timer);
  }, []);
  const { selected } = route.value;
  const lease = [...leases.value.values()].find(({ id }) => formatLeaseId(id) === selected);
  return (
    <main id="main" class={selected === undefined ? 'split leases' : 'split leases chosen'}>
      <section class="master" aria-label={t('Leases')}>
        <Headline />
        {failure.value === undefined ? null : <ErrorMessage what={t('Failed to load leases.')} error={failure.value} />}
        <List chosen={selected} />
      </section>
      {selected === undefined ? (
        <section class="pane empty">
          {ids.value?.length === 0 ? null : <p>{t('Select a lease to view its keys.')}</p>}
        </section>
      ) : (
        <LeasePane key={selected} name={selected} lease={lease} />
      )}
    </main>
  );
}

/** Headline: the key that is about to expire or, if there is none, the lease and key counts. */
function Headline(): JSX.Element {
  const all = ids.value;
  const loaded = [...leases.value.values()];
  const expiring = loaded.filter(isExpiring).sort((a, b) => a.left - b.left);
  const [first] = expiring;
  const keys = loaded.reduce((sum, lease) => sum + lease.keys.length, 0);
  return (
    <div class="lede">
      <h1>
        {all === undefined ? (
          t('Leases')
        ) : all.length === 0 ? (
          t('No leases')
        ) : first === undefined ? (
          all.length > loaded.length ? (
            pluralize(all.length, '{n} lease', '{n} leases')
          ) : (
            t('{leases}, {keys}', {
              leases: pluralize(all.length, '{n} lease', '{n} leases'),
              keys: pluralize(keys, '{n} attached key', '{n} attached keys'),
            })
          )
        ) : (
          <em class="warn">
            {t('{name} expires in {time} unless its lease is renewed.', {
              name: toDisplayText(first.keys[0]!),
              time: formatTimeLeft(Math.max(0, first.left)),
            })}
          </em>
        )}
      </h1>
      {all?.length === 0 ? <p>{t('Keys attached to a lease are deleted when the lease expires.')}</p> : null}
      {expiring.length > 1 ? <p>{t('{n} leases are overdue for renewal.', { n: expiring.length })}</p> : null}
    </div>
  );
}

const toTimeLeft = ({ left, granted, at }: Lease): TimeLeft => ({ seconds: left, granted, at });
/** Leases without keys are ignored. */
const isExpiring = (lease: Lease): boolean => lease.keys.length > 0 && isTtlLow(toTimeLeft(lease));

function List({ chosen: selected }: { chosen: string | undefined }): JSX.Element | null {
  const all = ids.value;
  const loaded = [...leases.value.values()];
  if (all === undefined || all.length === 0) return null;
  return (
    <>
      <table class="list stick">
        <colgroup>
          <col />
          <col class="w-keys" />
          <col class="w-granted" />
          <col class="w-ttl" />
        </colgroup>
        <thead>
          <tr>
            <th>{t('First key')}</th>
            <th class="n">{t('Keys')}</th>
            <th class="n granted">{t('TTL')}</th>
            <th class="n">{t('Time left')}</th>
          </tr>
        </thead>
        <tbody>
          {[...loaded.filter(isExpiring), ...loaded.filter((lease) => !isExpiring(lease))].map((lease) => (
            <Row key={lease.id} lease={lease} chosen={formatLeaseId(lease.id) === selected} />
          ))}
        </tbody>
      </table>
      {all.length > SHOWN_LEASES_MAX ? (
        <p class="empty">
          {t('Showing the first {n} leases. To find the lease of a specific key, open the key.', {
            n: SHOWN_LEASES_MAX,
          })}
        </p>
      ) : null}
    </>
  );
}

function Row({ lease, chosen: isSelected }: { lease: Lease; chosen: boolean }): JSX.Element {
  const { id, keys, granted } = lease;
  return (
    <tr aria-selected={isSelected}>
      <td>
        <a class="row mono" href={buildHref('leases', formatLeaseId(id))} title={formatLeaseId(id)}>
          {keys[0] === undefined ? <span class="soft">{formatLeaseId(id)}</span> : <KeyName name={keys[0]} />}
        </a>
      </td>
      <td class="n">{keys.length}</td>
      <td class="n granted">{formatDuration(granted)}</td>
      <td class="n">
        <Countdown times={[toTimeLeft(lease)]} />
      </td>
    </tr>
  );
}

function LeasePane({ name, lease }: { name: string; lease: Lease | undefined }): JSX.Element {
  const [isConfirming, setIsConfirming] = useState(false);
  const [error, setError] = useState<unknown>();
  const keys = lease?.keys ?? [];
  const queue = lease === undefined ? undefined : keys.map((key) => findLockPrefix(key, lease.id)).find(Boolean);
  const revoke = async () => {
    try {
      await revokeLease(lease!.id);
      await refresh();
      navigate(buildHref('leases'));
    } catch (reason) {
      setError(reason);
    }
  };
  return (
    <section class="pane" aria-label={t('Lease')}>
      <div class="block">
        <a class="back" href={buildHref('leases')}>
          <Icon shape="back" />
          {t('Leases')}
        </a>
        <h1 class="mono">{name}</h1>
        {lease === undefined ? (
          <p class="lead">{t('This lease has expired or been revoked.')}</p>
        ) : (
          <p class="lead">
            {pluralize(keys.length, '{n} key is attached to this lease.', '{n} keys are attached to this lease.')}
          </p>
        )}
        {lease !== undefined && keys.every(mayWriteKey) ? (
          <div class="acts">
            <button type="button" class="btn" onClick={() => setIsConfirming(true)}>
              {t('Revoke…')}
            </button>
          </div>
        ) : null}
      </div>
      {error === undefined ? null : <WriteError what={t('Failed to revoke the lease.')} error={error} />}
      {queue === undefined ? null : <Queue prefix={queue} own={name} />}
      {keys.length === 0 ? null : (
        <div class="block">
          <h2>{t('Keys')}</h2>
          <ul class="keys-of">
            {keys.slice(0, KEYS_MAX).map((key) => (
              <li key={key}>
                <a class="mono" href={buildHref('keys', key)}>
                  <KeyName name={key} />
                </a>
              </li>
            ))}
          </ul>
        </div>
      )}
      {isConfirming ? (
        <Confirm
          title={t('Revoke this lease?')}
          button={t('Revoke')}
          commands={() => formatCallCommands({ path: 'lease/revoke', request: { ID: lease!.id } })}
          onConfirm={() => void revoke()}
          onClose={() => setIsConfirming(false)}
        >
          <p class="soft named">{pluralize(keys.length, 'This deletes {n} key.', 'This deletes {n} keys.')}</p>
        </Confirm>
      ) : null}
    </section>
  );
}

/** The lock holder or election leader, followed by the waiters. */
function Queue({ prefix, own: leaseId }: { prefix: Bytes; own: string }): JSX.Element {
  const [pairs, setPairs] = useState<readonly Pair[]>([]);
  useEffect(() => {
    const read = () => void readQueue(prefix).then(setPairs, () => setPairs([]));
    read();
    const timer = setInterval(read, REFRESH_MS);
    return () => clearInterval(timer);
  }, [prefix]);
  return (
    <div class="block">
      <h2>
        {t('Lock queue')} <small class="mono">{toDisplayText(prefix.slice(0, -1))}</small>
      </h2>
      <ol class="queue">
        {pairs.map(({ key, lease }, i) => (
          <li key={key}>
            <a
              class="mono"
              href={buildHref('leases', formatLeaseId(lease))}
              aria-current={formatLeaseId(lease) === leaseId ? 'true' : undefined}
            >
              {formatLeaseId(lease)}
            </a>
            <span class={i === 0 ? '' : 'soft'}>{i === 0 ? t('Holder') : t('Waiting')}</span>
          </li>
        ))}
      </ol>
    </div>
  );
}
