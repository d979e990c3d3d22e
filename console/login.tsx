/** The login screen. Names the cluster and, after a session expires, explains why and which drafts were preserved. */
import type { JSX } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { ErrorMessage } from './components/error-message.tsx';
import { toDisplayText } from './store/bytes.ts';
import { listDraftKeys, readVoterReachability, type VoterReachability } from './store/logged-out.ts';
import { session } from './store/session.ts';
import { getStoreName } from './store/store-name.ts';
import { getLastUser, login, sessionEndedAt } from './store/user.ts';
import { formatTime, t } from './text/text.ts';
import './login.css';

const REFRESH_MS = 3000;

/** Whether the password would be sent over the network without TLS. */
const isInsecureConnection = (): boolean =>
  location.protocol === 'http:' && !/^(?:localhost|127\.[\d.]+|\[::1\]|.*\.localhost)$/.test(location.hostname);

export function Login(): JSX.Element {
  const [error, setError] = useState<unknown>();
  const [busy, setBusy] = useState(false);
  const [usesToken, setUsesToken] = useState(false);
  const form = useRef<HTMLFormElement>(null);
  const members = useMemberReachability();
  // Later, this could take the focus away from a field that is being filled in.
  useLayoutEffect(() => {
    document.title = `${t('Log in')} · ${getStoreName()}`;
    form.current!.querySelector<HTMLInputElement>('input:placeholder-shown')?.focus();
  }, [usesToken]);
  const switchMethod = () => {
    setUsesToken(!usesToken);
    setError(undefined);
  };
  const submit = (event: Event) => {
    event.preventDefault();
    const data = new FormData(form.current!);
    setBusy(true);
    const read = (name: string) => data.get(name) as string;
    (usesToken ? login('', read('token').trim()) : login(read('name'), read('password')))
      .catch(setError)
      .finally(() => setBusy(false));
  };
  return (
    <main id="main" class="login">
      <div class="gate" aria-hidden="true">
        {Array.from({ length: members?.all ?? 1 }, (_, i) => (
          <i key={i} />
        ))}
      </div>
      <form ref={form} onSubmit={submit}>
        <h1>{t('Log in to {name}', { name: getStoreName() })}</h1>
        <SessionExpiredNotice />
        {error === undefined ? null : <ErrorMessage what={t('Login failed.')} error={error} />}
        {usesToken ? <TokenField /> : <PasswordFields />}
        <div class="login-actions">
          <button type="submit" class="btn main" disabled={busy}>
            {t('Log in')}
          </button>
          <button type="button" class="link" onClick={switchMethod}>
            {usesToken ? t('Use a password') : t('Use a token')}
          </button>
        </div>
        {isInsecureConnection() ? (
          <p class="warn">
            {usesToken
              ? t('This connection is not encrypted. Your token could be intercepted.')
              : t('This connection is not encrypted. Your password could be intercepted.')}
          </p>
        ) : null}
        <p class="soft at">{describeConnection(members)}</p>
      </form>
    </main>
  );
}

function PasswordFields(): JSX.Element {
  return (
    <>
      <label>
        {t('Username')}
        <input
          class="field"
          name="name"
          defaultValue={getLastUser()}
          placeholder=" "
          autocomplete="username"
          autocapitalize="off"
          required
        />
      </label>
      <label>
        {t('Password')}
        <input class="field" name="password" type="password" placeholder=" " autocomplete="current-password" required />
      </label>
    </>
  );
}

function TokenField(): JSX.Element {
  return (
    <label>
      {t('Token')}
      <input class="field" name="token" type="password" placeholder=" " autocomplete="off" required />
    </label>
  );
}

/** Explains that the session expired and that drafts were preserved. */
function SessionExpiredNotice(): JSX.Element | null {
  if (session.value?.expired !== true) return null;
  const [first, ...more] = listDraftKeys();
  const message =
    sessionEndedAt.value === undefined
      ? t('Your session has expired.')
      : t('Your session expired at {time}.', { time: formatTime(sessionEndedAt.value) });
  return (
    <p class="soft">
      {message}{' '}
      {first === undefined
        ? t('Log in again to continue.')
        : more.length === 0
          ? t('Your draft of {name} has been preserved.', {
              name: toDisplayText(first.slice(first.lastIndexOf('/') + 1)),
            })
          : t('Your drafts of {n} keys have been preserved.', { n: more.length + 1 })}
    </p>
  );
}

function useMemberReachability(): VoterReachability | undefined {
  const [members, setMembers] = useState<VoterReachability>();
  useEffect(() => {
    const read = () => void readVoterReachability().then(setMembers, () => setMembers(undefined));
    read();
    const timer = setInterval(read, REFRESH_MS);
    return () => clearInterval(timer);
  }, []);
  return members;
}

function describeConnection(members: VoterReachability | undefined): string {
  const connected = t('Connected to member {member}.', { member: session.value!.member });
  if (members === undefined || members.all === 1) return connected;
  const { all, answering } = members;
  if (answering === all) return `${connected} ${t('All {n} members are reachable.', { n: all })}`;
  const reachable = t('Reachable members: {n} of {all}.', { n: answering, all });
  const needed = Math.floor(all / 2) + 1;
  return answering >= needed
    ? `${connected} ${reachable}`
    : `${connected} ${reachable} ${t('Login is unavailable until {n} members are reachable.', { n: needed })}`;
}
