/** Dialog for publishing the first release of a prefix. */
import type { JSX } from 'preact';
import { ownPrefixAt } from '../../../model/prefixes.ts';
import { textIn } from '../../parts/field-of.ts';
import { FormDialog } from '../../parts/form-dialog.tsx';
import { ONLY_ROSTERCTL, publishCommands } from '../../releases/commands.ts';
import { preconditionFailed } from '../../releases/errors.ts';
import { publishEdits } from '../../releases/publish.ts';
import { loadConfiguration } from '../../releases/reader.ts';
import { address, go } from '../../routing/route.ts';
import { type Bytes, fromText, shown } from '../../store/bytes.ts';
import { t } from '../../text/text.ts';
import { WHY_MAX } from './ask.tsx';

/** Returns the prefix with a trailing slash. */
const prefixIn = (form: FormData): Bytes => fromText(textIn(form, 'prefix').replace(/\/*$/, '/'));

export function FirstRelease({ onClose }: { onClose: () => void }): JSX.Element {
  return (
    <FormDialog
      title={t('Publish the first release')}
      button={t('Publish')}
      languages={ONLY_ROSTERCTL}
      commands={(form) => publishCommands(prefixIn(form), textIn(form, 'why'))}
      onSubmit={async (form) => {
        const prefix = prefixIn(form);
        await publishFirst(prefix, textIn(form, 'why'));
        go(address('releases', prefix));
      }}
      onClose={onClose}
    >
      <p class="soft">
        {t('The release records the current values of all keys under the prefix. No keys are modified.')}
      </p>
      <label>
        {t('Prefix')}
        <input class="field mono" name="prefix" placeholder="/config/web/" required />
      </label>
      <label>
        {t('Reason')}
        <input class="field" name="why" maxLength={WHY_MAX} placeholder=" " required />
      </label>
    </FormDialog>
  );
}

async function publishFirst(prefix: Bytes, message: string): Promise<void> {
  const own = ownPrefixAt(prefix);
  if (own !== undefined) throw preconditionFailed(t('Keys under {prefix} are reserved for Roster.', { prefix: own }));
  const configuration = await loadConfiguration(prefix);
  if (configuration.kind !== 'unreleased' && !configuration.isDamaged) {
    throw preconditionFailed(t('{prefix} already has releases.', { prefix: shown(prefix) }));
  }
  await publishEdits(configuration, new Map(), message);
}
