/** The form for a role and the keys that it can read and write. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { FormDialog } from '../../components/form-dialog.tsx';
import { Path } from '../../components/name.tsx';
import { keyRange, type PermissionType, prefixRange, type RangePermission } from '../../store/access.ts';
import { joinCallCommands } from '../../store/call-commands.ts';
import { t } from '../../text/text.ts';
import { buildRoleCalls, formatKeyRange, type ListedRole, PERMISSION_LABELS, runCalls } from './access-model.ts';
import { DeleteDialog } from './user-form.tsx';

export interface RoleFormProps {
  /** Undefined when creating a role. */
  readonly role: ListedRole | undefined;
  readonly onClose: () => void;
}

export function RoleForm({ role, onClose }: RoleFormProps): JSX.Element {
  const [deleting, setDeleting] = useState(false);
  const [permissions, setPermissions] = useState(role?.permissions ?? []);
  if (deleting) return <DeleteDialog kind="role" name={role!.name} onClose={onClose} />;
  const calls = (form: FormData) =>
    buildRoleCalls(role, role?.name ?? (form.get('name') as string), addNewPermission(form, permissions));
  return (
    <FormDialog
      title={role?.name ?? t('New role')}
      button={role === undefined ? t('Add role') : t('Save')}
      commands={(form) => joinCallCommands(calls(form))}
      onSubmit={(form) => runCalls(calls(form))}
      onClose={onClose}
    >
      {role === undefined ? (
        <label>
          {t('Name')}
          <input class="field" name="name" required placeholder=" " autocomplete="off" autocapitalize="off" />
        </label>
      ) : null}
      {permissions.length === 0 ? null : (
        <ul class="rights" aria-label={t('Permissions')}>
          {permissions.map((permission, i) => (
            <li key={permission.key + permission.end}>
              <PermissionSelect
                right={permission.right}
                label={t('Permission')}
                onChange={(right) => setPermissions(permissions.with(i, { ...permission, right }))}
              />
              <span class="mono">
                <Path name={formatKeyRange(permission)} />
              </span>
              <button
                type="button"
                class="btn small"
                aria-label={t('Remove permission for {name}', { name: formatKeyRange(permission) })}
                onClick={() => setPermissions(permissions.filter((each) => each !== permission))}
              >
                {t('Remove')}
              </button>
            </li>
          ))}
        </ul>
      )}
      <fieldset class="allow">
        <legend>{t('Add permission')}</legend>
        <PermissionSelect name="right" label={t('Permission')} />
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
 * Adds the permission in the form's last row, which replaces any other for the same keys. Accepts a trailing `*`, which
 * is how rosterctl users write a prefix.
 */
function addNewPermission(form: FormData, existing: readonly RangePermission[]): readonly RangePermission[] {
  const text = form.get('keys') as string;
  if (text === '') return existing;
  const range = form.get('extent') === 'key' ? keyRange(text) : prefixRange(text.replace(/\*$/, ''));
  const others = existing.filter(({ key, end }) => key !== range.key || end !== range.end);
  return [...others, { ...range, right: form.get('right') as PermissionType }];
}

interface PermissionSelectProps {
  readonly label: string;
  readonly name?: string;
  readonly right?: PermissionType;
  readonly onChange?: (right: PermissionType) => void;
}

function PermissionSelect({ label, name, right, onChange }: PermissionSelectProps): JSX.Element {
  return (
    <select
      class="field"
      name={name}
      aria-label={label}
      value={right}
      onChange={(event) => onChange?.(event.currentTarget.value as PermissionType)}
    >
      {Object.entries(PERMISSION_LABELS).map(([value, text]) => (
        <option key={value} value={value}>
          {t(text)}
        </option>
      ))}
    </select>
  );
}
