/** The form for a user's password and roles. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { FormDialog } from '../../components/form-dialog.tsx';
import { formatCallCommands, joinCallCommands } from '../../store/call-commands.ts';
import { t } from '../../text/text.ts';
import {
  access,
  buildDeleteCall,
  buildUserCalls,
  type ListedUser,
  ROOT,
  redactPasswords,
  runCalls,
} from './access-model.ts';

export interface UserFormProps {
  /** Undefined when creating a user. */
  readonly user: ListedUser | undefined;
  readonly onClose: () => void;
}

export function UserForm({ user, onClose }: UserFormProps): JSX.Element {
  const [deleting, setDeleting] = useState(false);
  const { roles } = access.value!;
  const names = [...new Set([...roles.map(({ name }) => name), ...(user?.roles ?? []), ROOT])];
  const calls = (form: FormData) =>
    buildUserCalls(
      user,
      user?.name ?? (form.get('name') as string),
      form.get('password') as string,
      form.getAll('role') as string[],
    );
  if (deleting) return <DeleteDialog kind="user" name={user!.name} onClose={onClose} />;
  return (
    <FormDialog
      title={user?.name ?? t('New user')}
      button={user === undefined ? t('Add user') : t('Save')}
      commands={(form) => joinCallCommands(redactPasswords(calls(form)))}
      onSubmit={(form) => runCalls(calls(form))}
      onClose={onClose}
    >
      {user === undefined ? (
        <label>
          {t('Name')}
          <input class="field" name="name" required placeholder=" " autocomplete="off" autocapitalize="off" />
        </label>
      ) : null}
      <label>
        {user === undefined ? t('Password') : t('New password')}
        <input
          class="field"
          name="password"
          type="password"
          required={user === undefined}
          placeholder={user === undefined ? ' ' : undefined}
          autocomplete="new-password"
        />
      </label>
      <fieldset>
        <legend>{t('Roles')}</legend>
        {names.map((name) => (
          <label key={name}>
            <input type="checkbox" name="role" value={name} defaultChecked={user?.roles.includes(name) === true} />
            <span>{name}</span>
            {name === ROOT ? <span class="soft">{t('full access')}</span> : null}
          </label>
        ))}
      </fieldset>
      {user === undefined ? null : (
        <p>
          <button type="button" class="link bad" onClick={() => setDeleting(true)}>
            {t('Delete {name}…', { name: user.name })}
          </button>
        </p>
      )}
    </FormDialog>
  );
}

interface DeleteDialogProps {
  readonly kind: 'user' | 'role';
  readonly name: string;
  readonly onClose: () => void;
}

export function DeleteDialog({ kind, name, onClose }: DeleteDialogProps): JSX.Element {
  const removal = buildDeleteCall(kind, name);
  return (
    <FormDialog
      isDestructive
      title={t('Delete {name}?', { name })}
      button={t('Delete')}
      commands={() => formatCallCommands(removal)}
      onSubmit={() => runCalls([removal])}
      onClose={onClose}
    />
  );
}
