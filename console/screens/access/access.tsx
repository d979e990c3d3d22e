/** The access control screen: authentication status, users, roles, a permission checker and tokens. */
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { ErrorMessage } from '../../components/error-message.tsx';
import { FormDialog } from '../../components/form-dialog.tsx';
import { Path } from '../../components/name.tsx';
import { findGrantingRole, type RangePermission, type UsersAndRoles } from '../../store/access.ts';
import { fromText } from '../../store/bytes.ts';
import { joinCallCommands } from '../../store/call-commands.ts';
import { isRoot } from '../../store/permissions.ts';
import { loadSession, mayChange, session } from '../../store/session.ts';
import { formatList, pluralize, t } from '../../text/text.ts';
import {
  access,
  buildEnableAuthCalls,
  DISABLE_AUTH_CALL,
  failure,
  formatKeyRange,
  type ListedRole,
  type ListedUser,
  PERMISSION_LABELS,
  ROOT,
  redactPasswords,
  refresh,
  runCalls,
} from './access-model.ts';
import { RoleForm } from './role-form.tsx';
import { Tokens } from './tokens.tsx';
import { UserForm } from './user-form.tsx';
import './access.css';

const RETRY_MS = 1000;

export function Screen(): JSX.Element {
  useEffect(() => {
    if (isRoot()) void refresh();
  }, []);
  useEffect(() => {
    if (failure.value === undefined || !isRoot()) return;
    const timer = setTimeout(() => void refresh(), RETRY_MS);
    return () => clearTimeout(timer);
  }, [failure.value]);
  const { value } = access;
  return (
    <main id="main" class="access">
      {value === undefined ? (
        <section class="lede">
          <h1>{isRoot() ? t('Access') : t('You need the root role to view users and roles.')}</h1>
        </section>
      ) : null}
      {failure.value === undefined ? null : (
        <ErrorMessage what={t('Failed to load users and roles.')} error={failure.value} />
      )}
      {value === undefined ? null : (
        <>
          <AuthStatus access={value} />
          <div class="halves">
            <Users access={value} />
            <Roles access={value} />
          </div>
          <PermissionChecker access={value} />
          <Tokens />
        </>
      )}
    </main>
  );
}

/** The built-in root role is neither listed nor counted. */
function listCustomRoles({ roles }: UsersAndRoles): ListedRole[] {
  return roles.filter(({ name }) => name !== ROOT);
}

/** Maximum number of names listed in the headline. */
const LISTED_NAMES_MAX = 3;

function AuthStatus({ access: known }: { access: UsersAndRoles }): JSX.Element {
  const [isConfirming, setIsConfirming] = useState(false);
  const isAuthEnabled = session.value!.auth;
  const { users } = known;
  const rootUsers = users.filter((user) => user.roles.includes(ROOT)).map(({ name }) => name);
  const title =
    rootUsers.length > LISTED_NAMES_MAX
      ? t('{n} users have full access.', { n: rootUsers.length })
      : rootUsers.length === 1
        ? t('Only {name} has full access.', { name: rootUsers[0]! })
        : t('{names} have full access.', { names: formatList(rootUsers) });
  return (
    <section class="lede" aria-label={t('Status')}>
      <h1>{isAuthEnabled ? title : t('Authentication is disabled.')}</h1>
      <p>
        {isAuthEnabled
          ? t('Authentication is enabled, with {users} and {roles}. Each user’s roles determine their permissions.', {
              users: pluralize(users.length, '{n} user', '{n} users'),
              roles: pluralize(listCustomRoles(known).length, '{n} role', '{n} roles'),
            })
          : t(
              'Anyone who can connect has full access. Create users and roles and configure your clients before you enable authentication.',
            )}
      </p>
      {mayChange() ? (
        <div class="acts">
          <button type="button" class="btn" onClick={() => setIsConfirming(true)}>
            {isAuthEnabled ? t('Disable authentication…') : t('Enable authentication…')}
          </button>
        </div>
      ) : null}
      {isConfirming ? (
        isAuthEnabled ? (
          <DisableAuthDialog onClose={() => setIsConfirming(false)} />
        ) : (
          <EnableAuthDialog access={known} onClose={() => setIsConfirming(false)} />
        )
      ) : null}
    </section>
  );
}

function EnableAuthDialog({ access: known, onClose }: { access: UsersAndRoles; onClose: () => void }): JSX.Element {
  const isNew = !known.users.some(({ name }) => name === ROOT);
  const calls = (form: FormData) => buildEnableAuthCalls(known, (form.get('password') as string | null) ?? '');
  return (
    <FormDialog
      title={t('Enable authentication?')}
      button={t('Enable authentication')}
      commands={(form) => joinCallCommands(redactPasswords(calls(form)))}
      onSubmit={async (form) => {
        await runCalls(calls(form));
        await loadSession();
      }}
      onClose={onClose}
    >
      <p>{t('Clients without credentials will lose access immediately.')}</p>
      {isNew ? (
        <label>
          {t('Password for the root user (full access)')}
          <input class="field" name="password" type="password" required placeholder=" " autocomplete="new-password" />
        </label>
      ) : null}
    </FormDialog>
  );
}

function DisableAuthDialog({ onClose }: { onClose: () => void }): JSX.Element {
  return (
    <FormDialog
      isDestructive
      title={t('Disable authentication?')}
      button={t('Disable authentication')}
      commands={() => joinCallCommands([DISABLE_AUTH_CALL])}
      onSubmit={async () => {
        await runCalls([DISABLE_AUTH_CALL]);
        await loadSession();
      }}
      onClose={onClose}
    >
      <p>{t('Anyone who can connect will have full access. Users and roles are preserved.')}</p>
    </FormDialog>
  );
}

interface RowProps {
  readonly name: string;
  readonly onChange: () => void;
  readonly children: ComponentChildren;
}

function Row({ name, onChange, children }: RowProps): JSX.Element {
  return (
    <li>
      <b>{name}</b>
      <span>{children}</span>
      {mayChange() ? (
        <button type="button" class="btn small" aria-label={t('Edit {name}…', { name })} onClick={onChange}>
          {t('Edit…')}
        </button>
      ) : null}
    </li>
  );
}

function Users({ access: { users } }: { access: UsersAndRoles }): JSX.Element {
  const [open, setOpen] = useState<ListedUser | 'new'>();
  return (
    <section class="part" aria-label={t('Users')}>
      <div class="top">
        <h2>
          {t('Users')} <small>{users.length}</small>
        </h2>
        {mayChange() ? (
          <button type="button" class="btn small" onClick={() => setOpen('new')}>
            {t('New user…')}
          </button>
        ) : null}
      </div>
      <ul class="allowed">
        {users.map((user) => (
          <Row key={user.name} name={user.name} onChange={() => setOpen(user)}>
            {user.roles.length === 0 ? <span class="soft">{t('No roles (no access)')}</span> : formatList(user.roles)}
          </Row>
        ))}
      </ul>
      {open === undefined ? null : (
        <UserForm user={open === 'new' ? undefined : open} onClose={() => setOpen(undefined)} />
      )}
    </section>
  );
}

function Roles({ access: known }: { access: UsersAndRoles }): JSX.Element {
  const [open, setOpen] = useState<ListedRole | 'new'>();
  const shownRoles = listCustomRoles(known);
  return (
    <section class="part" aria-label={t('Roles')}>
      <div class="top">
        <h2>
          {t('Roles')} <small>{shownRoles.length}</small>
        </h2>
        {mayChange() ? (
          <button type="button" class="btn small" onClick={() => setOpen('new')}>
            {t('New role…')}
          </button>
        ) : null}
      </div>
      <ul class="allowed">
        {shownRoles.map((role) => (
          <Row key={role.name} name={role.name} onChange={() => setOpen(role)}>
            <PermissionList permissions={role.permissions} />
          </Row>
        ))}
      </ul>
      {open === undefined ? null : (
        <RoleForm role={open === 'new' ? undefined : open} onClose={() => setOpen(undefined)} />
      )}
    </section>
  );
}

function PermissionList({ permissions }: { permissions: readonly RangePermission[] }): JSX.Element {
  if (permissions.length === 0) return <span class="soft">{t('No permissions')}</span>;
  return (
    <>
      {permissions.map((permission) => (
        <span class="allowed" key={permission.key + permission.end}>
          {t(PERMISSION_LABELS[permission.right])}{' '}
          <span class="mono">
            <Path name={formatKeyRange(permission)} />
          </span>
        </span>
      ))}
    </>
  );
}

function PermissionChecker({ access: known }: { access: UsersAndRoles }): JSX.Element | null {
  const [key, setKey] = useState('');
  if (known.users.length === 0) return null;
  const formatAllowedUsers = (right: 'READ' | 'WRITE') => {
    const names = known.users.map(({ name }) => name);
    const allowed = names.filter((name) => findGrantingRole(known, name, right, fromText(key)) !== undefined);
    return allowed.length === 0 ? t('No users') : formatList(allowed);
  };
  return (
    <section class="part asked" aria-label={t('Check permissions')}>
      <h2>{t('Check permissions')}</h2>
      <input
        class="field mono"
        value={key}
        placeholder="/config/name"
        aria-label={t('Key')}
        autocapitalize="off"
        onInput={(event) => setKey(event.currentTarget.value)}
      />
      <div role="status">
        {key === '' ? null : (
          <dl class="facts">
            <dt>{t('Read access')}</dt>
            <dd>{formatAllowedUsers('READ')}</dd>
            <dt>{t('Write access')}</dt>
            <dd>{formatAllowedUsers('WRITE')}</dd>
          </dl>
        )}
      </div>
    </section>
  );
}
