/** Lets the user choose which instances get a write to a configuration, and shows what else the choice does. */
import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import type { CanaryCandidate } from '../../model/releases/canary.ts';
import { getCurrentValues } from '../../model/releases/plan.ts';
import { readsAnyKey } from '../../model/releases/reads.ts';
import { getNextRelease } from '../../model/releases/state.ts';
import { decodeValues } from '../../model/releases/values.ts';
import { findSubscribers, watchReports } from '../releases/configurations.ts';
import { Differences } from '../releases/differences.tsx';
import { formatKeys } from '../releases/format.ts';
import { PauseWarning } from '../releases/pause-warning.tsx';
import { buildHref } from '../routing/route.ts';
import { toDisplayText } from '../store/bytes.ts';
import { type Audience, flattenEdits, isCanaryAudience } from '../store/reviewed-edit.ts';
import { formatList, t } from '../text/text.ts';
import { type AffectedConfiguration, findObstacle, listDirectEdits, listIncludedDrift } from './key-writer.ts';
import { describeRejection } from './submit.ts';
import type { PendingWrite } from './use-write.ts';
import './audience-picker.css';

interface Props {
  readonly write: PendingWrite;
  readonly onChange: (audience: Audience) => void;
}

/** Maximum number of instances and labels offered. */
const CHOICES_MAX = 200;

export function AudiencePicker(props: Props): JSX.Element | null {
  const { reviewed, audience } = props.write;
  return reviewed.length === 0 && !isCanaryAudience(audience) ? null : <Picker {...props} />;
}

function Picker({ write, onChange }: Props): JSX.Element {
  useEffect(watchReports, []);
  const { edits, reviewed, audience } = write;
  const only = reviewed.length === 1 ? reviewed[0]!.state : undefined;
  const all = flattenEdits(edits);
  const keys = all.map(({ key }) => key);
  // A canary records no leases, and cannot hold back keys outside its configuration.
  const allowsCanary = listDirectEdits(edits, reviewed).length === 0 && all.every(({ lease = '0' }) => lease === '0');
  const readers = only && allowsCanary ? findSubscribers(only).filter(({ reads }) => readsAnyKey(reads, keys)) : [];
  const canaries = new Map(listSelectors(readers));
  // The choice stays visible after its instance has exited.
  if (isCanaryAudience(audience) && !canaries.has(audience)) canaries.set(audience, audience.replace(/^instance=/, ''));
  const prefix = formatList(reviewed.map(({ state }) => toDisplayText(state.prefix))) || '…';
  return (
    <div class="audience">
      <label>
        {t('Save to {prefix} as', { prefix })}{' '}
        <select class="field" value={audience} onChange={(event) => onChange(event.currentTarget.value)}>
          <option value="everyone">
            {only ? t('Release {n} for all instances', { n: getNextRelease(only) }) : t('Releases for all instances')}
          </option>
          {[...canaries].map(([label, text]) => (
            <option key={label} value={label}>
              {t('Canary on {instances}', { instances: text })}
            </option>
          ))}
          <option value="keys">{t('Key only (no release)')}</option>
        </select>
      </label>
      {audience === 'keys' ? (
        <p class="warn">{t('All instances get this change, including any canaries. It counts as drift.')}</p>
      ) : null}
      {reviewed.map((affected) => (
        <Consequences key={affected.state.prefix} affected={affected} write={write} />
      ))}
    </div>
  );
}

function Consequences({ affected, write }: { affected: AffectedConfiguration; write: PendingWrite }): JSX.Element {
  const { state, configuration } = affected;
  const { prefix } = state;
  const obstacle = write.isRelease ? findObstacle(affected, write.edits) : undefined;
  if (obstacle !== undefined) {
    return (
      <p class="warn">
        {describeRejection(obstacle, state)}{' '}
        {obstacle === 'canary' ? <a href={buildHref('releases', prefix)}>{t('View canary')}</a> : null}
      </p>
    );
  }
  const drift = write.isRelease && configuration ? listIncludedDrift(configuration, write.edits) : [];
  return (
    <>
      <PauseWarning prefix={prefix} />
      {configuration === undefined || drift.length === 0 ? null : (
        <>
          <p class="warn">{t('The release also includes the drift in {keys}.', { keys: formatKeys(drift, prefix) })}</p>
          <Differences
            before={decodeValues(configuration.stable, prefix)}
            after={getCurrentValues(configuration)}
            prefix={prefix}
            keys={drift}
          />
        </>
      )}
    </>
  );
}

/** Lists individual instances, and labels shared by some but not all instances. */
function listSelectors(instances: readonly CanaryCandidate[]): [label: string, text: string][] {
  const counts = new Map<string, number>();
  for (const { labels } of instances) {
    for (const [name, value] of Object.entries(labels)) {
      counts.set(`${name}=${value}`, (counts.get(`${name}=${value}`) ?? 0) + 1);
    }
  }
  const groups = [...counts].filter(([, n]) => n > 1 && n < instances.length).sort();
  const all: [string, string][] = [
    ...groups.map(([label, n]): [string, string] => [label, t('{label} ({n} instances)', { label, n })]),
    ...instances.map(({ name }): [string, string] => [`instance=${name}`, name]),
  ];
  return all.slice(0, CHOICES_MAX);
}
