/** Dialog for publishing the first release of a prefix. */
import type { JSX } from 'preact';
import { findReservedPrefix } from '../../../model/prefixes.ts';
import { FormDialog } from '../../components/form-dialog.tsx';
import { REASON_LENGTH_MAX, readFormText } from '../../components/form-fields.ts';
import { buildPublishCommands, ROSTERCTL_ONLY } from '../../releases/commands.ts';
import { preconditionFailed } from '../../releases/errors.ts';
import { publishCurrentValues } from '../../releases/publish.ts';
import { loadConfiguration } from '../../releases/reader.ts';
import { buildHref, navigate } from '../../routing/route.ts';
import { type Bytes, fromText, toDisplayText } from '../../store/bytes.ts';
import { t } from '../../text/text.ts';

/** Returns the prefix with a trailing slash. */
const readPrefixField = (form: FormData): Bytes => fromText(readFormText(form, 'prefix').replace(/\/*$/, '/'));

export function FirstRelease({ onClose }: { onClose: () => void }): JSX.Element {
  return (
    <FormDialog
      title={t('Publish the first release')}
      button={t('Publish')}
      languages={ROSTERCTL_ONLY}
      commands={(form) => buildPublishCommands(readPrefixField(form), readFormText(form, 'why'))}
      onSubmit={async (form) => {
        const prefix = readPrefixField(form);
        await publishFirstRelease(prefix, readFormText(form, 'why'));
        navigate(buildHref('releases', prefix));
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
        <input class="field" name="why" maxLength={REASON_LENGTH_MAX} placeholder=" " required />
      </label>
    </FormDialog>
  );
}

async function publishFirstRelease(prefix: Bytes, message: string): Promise<void> {
  const reservedPrefix = findReservedPrefix(prefix);
  if (reservedPrefix !== undefined)
    throw preconditionFailed(t('Keys under {prefix} are reserved for Roster.', { prefix: reservedPrefix }));
  const configuration = await loadConfiguration(prefix);
  if (configuration.kind !== 'unreleased' && !configuration.isDamaged) {
    throw preconditionFailed(t('{prefix} already has releases.', { prefix: toDisplayText(prefix) }));
  }
  await publishCurrentValues(configuration, message);
}
