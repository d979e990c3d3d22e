/** Makes the first release of a prefix. */
import type { JSX } from 'preact';
import { ownPrefixAt } from '../../../model/prefixes.ts';
import { textIn } from '../../parts/field-of.ts';
import { FormDialog } from '../../parts/form-dialog.tsx';
import { ONLY_ROSTERCTL, publishCommands } from '../../releases/commands.ts';
import { configurations } from '../../releases/configurations.ts';
import { publish, readSituation } from '../../releases/publish.ts';
import { address, go } from '../../route.ts';
import { type Bytes, fromText, shown } from '../../store/bytes.ts';
import { StoreError } from '../../store/session.ts';
import { t } from '../../text/text.ts';
import { WHY_MAX } from './ask.tsx';

/** With a slash at its end. */
const prefixIn = (form: FormData): Bytes => fromText(textIn(form, 'prefix').replace(/\/*$/, '/'));

export function FirstRelease({ onClose }: { onClose: () => void }): JSX.Element {
  return (
    <FormDialog
      title={t('The first release of a configuration')}
      button={t('Publish')}
      languages={ONLY_ROSTERCTL}
      commands={(form) => publishCommands(prefixIn(form), undefined, textIn(form, 'why'))}
      onSubmit={async (form) => {
        const prefix = prefixIn(form);
        refuseOverlap(prefix);
        const situation = await readSituation(prefix);
        if (situation.pairs.size === 0)
          throw refused(t('There are no keys below {prefix}.', { prefix: shown(prefix) }));
        await publish(situation, new Map(), { message: textIn(form, 'why') });
        go(address('releases', prefix));
      }}
      onClose={onClose}
    >
      <p class="soft">{t('It records all keys below a prefix as they are, and changes none.')}</p>
      <label>
        {t('Prefix')}
        <input class="field mono" name="prefix" placeholder="/config/web/" required />
      </label>
      <label>
        {t('Why?')}
        <input class="field" name="why" maxLength={WHY_MAX} placeholder=" " required />
      </label>
    </FormDialog>
  );
}

const refused = (error: string) => new StoreError(412, { error });

function refuseOverlap(prefix: Bytes): void {
  const isWithin = (other: Bytes) => other.startsWith(prefix) || prefix.startsWith(other);
  const own = ownPrefixAt(prefix);
  if (own !== undefined) throw refused(t('Keys below {prefix} are Roster’s own.', { prefix: own }));
  const other = configurations.value.find((each) => isWithin(each.prefix));
  if (other === undefined) return;
  throw refused(
    t('{prefix} has releases already, and prefixes with releases cannot lie within each other.', {
      prefix: shown(other.prefix),
    }),
  );
}
