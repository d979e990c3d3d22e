/** The form for a role and the keys that it can read and write. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { FormDialog } from '../../parts/form-dialog.tsx';
import { Path } from '../../parts/name.tsx';
import { keyRange, type Permission, prefixRange, type Right } from '../../store/access.ts';
import { allCommands } from '../../store/call-commands.ts';
import { t } from '../../text/text.ts';
import { RIGHTS, type Role, rangeText, roleCalls, run } from './access-model.ts';
import { Delete } from './user-form.tsx';

export interface RoleFormProps {
  /** Undefined when creating a role. */
  readonly role: Role | undefined;
  readonly onClose: () => void;
}

export function RoleForm({ role, onClose }: RoleFormProps): JSX.Element {
  const [deleting, setDeleting] = useState(false);
  const [kept, keep] = useState(role?.permissions ?? []);
  if (deleting) return <Delete kind="role" name={role!.name} onClose={onClose} />;
  const calls = (form: FormData) =>
    roleCalls(role, role?.name ?? (form.get('name') as string), [...kept, ...added(form, kept)]);
  return (
    <FormDialog
      title={role?.name ?? t('New role')}
      button={role === undefined ? t('Add role') : t('Save')}
      commands={(form) => allCommands(calls(form))}
      onSubmit={(form) => run(calls(form))}
      onClose={onClose}
    >
      {role === undefined ? (
        <label>
          {t('Name')}
          <input class="field" name="name" required placeholder=" " autocomplete="off" autocapitalize="off" />
        </label>
      ) : null}
      {kept.length === 0 ? null : (
        <ul class="rights" aria-label={t('Permissions')}>
          {kept.map((permission, i) => (
            <li key={permission.key + permission.end}>
              <RightField
                right={permission.right}
                label={t('Permission')}
                onChange={(right) => keep(kept.with(i, { ...permission, right }))}
              />
              <span class="mono">
                <Path name={rangeText(permission)} />
              </span>
              <button
                type="button"
                class="btn small"
                aria-label={t('Remove permission for {name}', { name: rangeText(permission) })}
                onClick={() => keep(kept.filter((each) => each !== permission))}
              >
                {t('Remove')}
              </button>
            </li>
          ))}
        </ul>
      )}
      <fieldset class="allow">
        <legend>{t('Add permission')}</legend>
        <RightField name="right" label={t('Permission')} />
        <select class="field" name="extent" aria-label={t('Scope')}>
          <option value="prefix">{t('Prefix')}</option>
          <option value="key">{t('Exact key')}</option>
        </select>
        <input
          class="field mono"
          name="keys"
          required={role === undefined}
          aria-label={t('Keys')}
          autocomplete="off"
          autocapitalize="off"
          placeholder="/config/prod/"
        />
      </fieldset>
      {role === undefined ? null : (
        <p>
          <button type="button" class="link bad" onClick={() => setDeleting(true)}>
            {t('Delete {name}…', { name: role.name })}
          </button>
        </p>
      )}
    </FormDialog>
  );
}

/**
 * Reads the permission in the form's last row, if any. Accepts a trailing `*`, which is how rosterctl users write a
 * prefix.
 */
function added(form: FormData, kept: readonly Permission[]): readonly Permission[] {
  const text = form.get('keys') as string;
  if (text === '') return [];
  const range = form.get('extent') === 'key' ? keyRange(text) : prefixRange(text.replace(/\*$/, ''));
  const isKnown = kept.some(({ key, end }) => key === range.key && end === range.end);
  return isKnown ? [] : [{ ...range, right: form.get('right') as Right }];
}

interface RightFieldProps {
  readonly label: string;
  readonly name?: string;
  readonly right?: Right;
  readonly onChange?: (right: Right) => void;
}

function RightField({ label, name, right, onChange }: RightFieldProps): JSX.Element {
  return (
    <select
      class="field"
      name={name}
      aria-label={label}
      value={right}
      onChange={(event) => onChange?.(event.currentTarget.value as Right)}
    >
      {Object.entries(RIGHTS).map(([value, text]) => (
        <option key={value} value={value}>
          {t(text)}
        </option>
      ))}
    </select>
  );
}
