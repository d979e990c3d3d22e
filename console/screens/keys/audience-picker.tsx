/** Lets the user publish a save as a release of the key's configuration, and choose which instances get it first. */
import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import { type CanaryCandidate, parseSelector } from '../../../model/releases/canary.ts';
import { formatConfigurationKey } from '../../../model/releases/key-layout.ts';
import { RELEASES_PREFIX } from '../../../model/releases/prefixes.ts';
import { readsAnyKey } from '../../../model/releases/reads.ts';
import { getNextRelease } from '../../../model/releases/state.ts';
import {
  findConfiguration,
  findSubscribers,
  watchConfigurations,
  watchReports,
} from '../../releases/configurations.ts';
import { preconditionFailed } from '../../releases/errors.ts';
import { publishEdits } from '../../releases/publish.ts';
import { loadConfiguration } from '../../releases/reader.ts';
import { buildHref, navigate } from '../../routing/route.ts';
import { type Bytes, toDisplayText } from '../../store/bytes.ts';
import { readKey } from '../../store/keys.ts';
import { mayWrite } from '../../store/permissions.ts';
import type { SaveResult } from '../../store/save-key.ts';
import { t } from '../../text/text.ts';

/** `everyone`, a canary selector such as `instance=web-2`, or '' to save without a release. */
export type Audience = string;

export interface AudiencePickerProps {
  readonly name: Bytes;
  readonly audience: Audience;
  readonly onChange: (audience: Audience) => void;
}

/** Maximum number of instances and labels offered. */
const CHOICES_MAX = 200;

const mayPublish = (prefix: Bytes): boolean =>
  [prefix, formatConfigurationKey(prefix), RELEASES_PREFIX + prefix].every(mayWrite);

/**
 * Returns the audience for a save, defaulting to `everyone`. Returns '' if the key is not in a configuration with
 * releases.
 */
export function useAudience(name: Bytes, selected: Audience | undefined): Audience {
  useEffect(watchConfigurations, []);
  const found = findConfiguration(name);
  if (found === undefined || found.kind === 'canary' || !mayPublish(found.prefix)) return '';
  return selected ?? 'everyone';
}

export function AudiencePicker({ name, audience, onChange }: AudiencePickerProps): JSX.Element | null {
  useEffect(watchReports, []);
  const found = findConfiguration(name);
  if (found === undefined) return null;
  const { prefix } = found;
  if (found.kind === 'canary') {
    return (
      <p class="soft">
        {t('Release {n} is in canary, so saving updates the key without publishing a release.', {
          n: found.canary.release,
        })}{' '}
        <a href={buildHref('releases', prefix)}>{t('View canary')}</a>
      </p>
    );
  }
  if (!mayPublish(prefix)) return null;
  const n = getNextRelease(found);
  return (
    <label class="as-release">
      {t('Save to {prefix} as', { prefix: toDisplayText(prefix) })}{' '}
      <select class="field" value={audience} onChange={(event) => onChange(event.currentTarget.value)}>
        <option value="everyone">{t('Release {n} for all instances', { n })}</option>
        {listSelectors(findSubscribers(found).filter(({ reads }) => readsAnyKey(reads, [name]))).map(
          ([label, text]) => (
            <option key={label} value={label}>
              {t('Canary on {instances}', { instances: text })}
            </option>
          ),
        )}
        <option value="">{t('Key only (no release)')}</option>
      </select>
    </label>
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

/** Publishes the configuration with a new value for one key, which must still be at `modRevision`. */
export async function saveAsRelease(
  key: Bytes,
  value: Bytes,
  modRevision: number,
  { audience, message }: { readonly audience: Audience; readonly message: string },
): Promise<{ readonly ok: true } | Extract<SaveResult, { ok: false }>> {
  const prefix = findConfiguration(key)?.prefix;
  if (prefix === undefined) throw preconditionFailed(t('The configuration has changed. Review it and try again.'));
  const configuration = await loadConfiguration(prefix);
  if ((configuration.entries.get(key)?.modRevision ?? 0) !== modRevision) {
    return { ok: false, current: (await readKey(key)).pair };
  }
  const selector = parseSelector(audience);
  if (selector === undefined && audience !== 'everyone') {
    throw preconditionFailed(t('No instances match {label}.', { label: audience }));
  }
  await publishEdits(configuration, new Map([[key, value]]), message, selector);
  if (selector !== undefined) navigate(buildHref('releases', prefix));
  return { ok: true };
}
