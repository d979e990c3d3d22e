/** Whether a save is a release of the configuration that the key is in, and who gets it first. */
import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import { nextNumber } from '../../../model/releases/publication.ts';
import {
  configurationWith,
  followConfigurations,
  followPrograms,
  type Program,
  programsOf,
} from '../../releases/configurations.ts';
import { publish, readSituation, type Trial } from '../../releases/publish.ts';
import { address, go } from '../../route.ts';
import { type Bytes, shown } from '../../store/bytes.ts';
import { mayWrite } from '../../store/permissions.ts';
import type { Saved } from '../../store/save-key.ts';
import { t } from '../../text/text.ts';

/** `everyone`, or the label of those who try it first, such as `instance=web-2`. '': the save is no release. */
export type Audience = string;

export interface AsReleaseProps {
  readonly name: Bytes;
  readonly audience: Audience;
  readonly onChange: (audience: Audience) => void;
}

/** Programs and labels that can be chosen. */
const CHOICES_MAX = 200;

/** The audience of a save, `everyone` until somebody chooses; '' where the key is in no configuration with releases. */
export function useAudience(name: Bytes, chosen: Audience | undefined): Audience {
  useEffect(followConfigurations, []);
  const found = configurationWith(name);
  if (found === undefined || found.canary !== undefined || !mayWrite(found.prefix)) return '';
  return chosen ?? 'everyone';
}

export function AsRelease({ name, audience, onChange }: AsReleaseProps): JSX.Element | null {
  useEffect(followPrograms, []);
  const found = configurationWith(name);
  if (found === undefined) return null;
  const { prefix, canary } = found;
  if (canary !== undefined) {
    return (
      <p class="soft">
        {t('This changes only the key, because release {n} is on trial.', { n: canary.release })}{' '}
        <a href={address('releases', prefix)}>{t('Open the trial')}</a>
      </p>
    );
  }
  if (!mayWrite(prefix)) return null;
  const n = nextNumber(found);
  return (
    <label class="as-release">
      {t('As release {n} of {prefix}', { n, prefix: shown(prefix) })}{' '}
      <select class="field" value={audience} onChange={(event) => onChange(event.currentTarget.value)}>
        <option value="everyone">{t('for everyone')}</option>
        {labelsOf(programsOf(prefix)).map(([label, text]) => (
          <option key={label} value={label}>
            {t('first on {programs}', { programs: text })}
          </option>
        ))}
        <option value="">{t('no, change only this key')}</option>
      </select>
    </label>
  );
}

/** Single programs, and labels that some but not all have. */
function labelsOf(programs: readonly Program[]): [label: string, text: string][] {
  const counts = new Map<string, number>();
  for (const { labels } of programs) {
    for (const [name, value] of Object.entries(labels)) {
      counts.set(`${name}=${value}`, (counts.get(`${name}=${value}`) ?? 0) + 1);
    }
  }
  const groups = [...counts].filter(([, n]) => n > 1 && n < programs.length).sort();
  const all: [string, string][] = [
    ...groups.map(([label, n]): [string, string] => [label, t('{label}, {n} programs', { label, n })]),
    ...programs.map(({ name }): [string, string] => [`instance=${name}`, name]),
  ];
  return all.slice(0, CHOICES_MAX);
}

function trialFor(label: string, programs: readonly Program[]): Trial {
  const at = label.indexOf('=');
  const [name, value] = [label.slice(0, at), label.slice(at + 1)];
  const chosen = programs.filter((program) => (name === 'instance' ? program.name : program.labels[name]) === value);
  return { labels: { [name]: value }, text: `${chosen.length} of ${programs.length}` };
}

/** Publishes the configuration with another value of one key, which must still be at `modRevision`. */
export async function saveAsRelease(
  key: Bytes,
  value: Bytes,
  modRevision: number,
  { audience, message }: { readonly audience: Audience; readonly message: string },
): Promise<{ readonly ok: true } | Extract<Saved, { ok: false }>> {
  const { prefix } = configurationWith(key)!;
  const situation = await readSituation(prefix);
  const current = situation.pairs.get(key);
  if ((current?.modRevision ?? 0) !== modRevision) return { ok: false, current };
  const trial = audience === 'everyone' ? undefined : trialFor(audience, programsOf(prefix));
  await publish(situation, new Map([[key, value]]), { message }, trial && { trial });
  if (trial !== undefined) go(address('releases', prefix));
  return { ok: true };
}
