/** The login screen. Names the cluster and, after a session expires, explains why and which drafts were preserved. */
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { Wrong } from './parts/wrong.tsx';
import { shown } from './store/bytes.ts';
import { session } from './store/session.ts';
import { storeName } from './store/store-name.ts';
import { type Answering, endedAt, keptTexts, lastUser, login, readAnswering } from './store/user.ts';
import { t, time } from './text/text.ts';
import './login.css';

const REFRESH_MS = 3000;

/** Whether the password would be sent over the network without TLS. */
const isExposed = (): boolean =>
  location.protocol === 'http:' && !/^(?:localhost|127\.[\d.]+|\[::1\]|.*\.localhost)$/.test(location.hostname);

export function Login(): JSX.Element {
  const [error, setError] = useState<unknown>();
  const [busy, setBusy] = useState(false);
  const form = useRef<HTMLFormElement>(null);
  const members = useAnswering();
  useEffect(() => {
    document.title = `${t('Log in')} · ${storeName()}`;
    form.current!.querySelector<HTMLInputElement>('input:placeholder-shown')?.focus();
  }, []);
  const submit = (event: Event) => {
    event.preventDefault();
    const data = new FormData(form.current!);
    setBusy(true);
    login(data.get('name') as string, data.get('password') as string)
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
        <h1>{t('Log in to {name}', { name: storeName() })}</h1>
        <Ended />
        {error === undefined ? null : <Wrong what={t('Login failed.')} error={error} />}
        <label>
          {t('Username')}
          <input
            class="field"
            name="name"
            defaultValue={lastUser()}
            placeholder=" "
            autocomplete="username"
            autocapitalize="off"
            required
          />
        </label>
        <label>
          {t('Password')}
          <input
            class="field"
            name="password"
            type="password"
            placeholder=" "
            autocomplete="current-password"
            required
          />
        </label>
        <button type="submit" class="btn main" disabled={busy}>
          {t('Log in')}
        </button>
        {isExposed() ? (
          <p class="warn">{t('This connection is not encrypted. Your password could be intercepted.')}</p>
        ) : null}
        <p class="soft at">{placeText(members)}</p>
      </form>
    </main>
  );
}

/** Explains that the session expired and that drafts were preserved. */
function Ended(): JSX.Element | null {
  if (session.value?.expired !== true) return null;
  const [first, ...more] = keptTexts();
  const ended =
    endedAt.value === undefined
      ? t('Your session has expired.')
      : t('Your session expired at {time}.', { time: time(endedAt.value) });
  return (
    <p class="soft">
      {ended}{' '}
      {first === undefined
        ? t('Log in again to continue.')
        : more.length === 0
          ? t('Your draft of {name} has been preserved.', { name: shown(first.slice(first.lastIndexOf('/') + 1)) })
          : t('Your drafts of {n} keys have been preserved.', { n: more.length + 1 })}
    </p>
  );
}

function useAnswering(): Answering | undefined {
  const [members, set] = useState<Answering>();
  useEffect(() => {
    const read = () => void readAnswering().then(set, () => set(undefined));
    read();
    const timer = setInterval(read, REFRESH_MS);
    return () => clearInterval(timer);
  }, []);
  return members;
}

function placeText(members: Answering | undefined): string {
  const through = t('Connected to member {member}.', { member: session.value!.member });
  if (members === undefined || members.all === 1) return through;
  const { all, answering } = members;
  if (answering === all) return `${through} ${t('All {n} members are reachable.', { n: all })}`;
  const some = t('Reachable members: {n} of {all}.', { n: answering, all });
  const needed = Math.floor(all / 2) + 1;
  return answering >= needed
    ? `${through} ${some}`
    : `${through} ${some} ${t('Login is unavailable until {n} members are reachable.', { n: needed })}`;
}
