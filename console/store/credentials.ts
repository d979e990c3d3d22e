/** Tokens, enrolled hosts and revoked nodes. Only root can read them. Times are in Unix milliseconds. */
import { useEffect, useState } from 'preact/hooks';
import { rpc, send } from './session.ts';

export interface ListedToken {
  readonly name: string;
  readonly kind: 'api' | 'login' | 'join';
  readonly user: string;
  readonly state: 'active' | 'expired' | 'revoked';
  readonly created: number;
  readonly expires: number | null;
  readonly lastUsed: number | null;
}

export interface EnrolledHost {
  readonly name: string;
  readonly pool: string;
  /** Null if the join token's record no longer exists. */
  readonly token: string | null;
  readonly enrolled: number;
  readonly lastUsed: number | null;
}

export interface RevokedNode {
  readonly name: string;
  readonly revoked: number;
}

interface Credentials {
  readonly tokens: readonly ListedToken[];
  readonly hosts: readonly EnrolledHost[];
  readonly revokedNodes: readonly RevokedNode[];
}

/** Both fields are undefined until the first read ends. */
export interface CredentialsResult {
  readonly credentials?: Credentials;
  readonly error?: unknown;
}

/** Credentials are not keys, so they cannot be watched. Long lists are polled less often. */
const REFRESH_MS = 5000;
const REFRESH_ENTRY_MS = 2;

/** Polls while the component is mounted. */
export function useCredentials(): CredentialsResult {
  const [result, setResult] = useState<CredentialsResult>({});
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isMounted = true;
    const refresh = async (): Promise<void> => {
      const next: CredentialsResult = await readCredentials().then(
        (credentials) => ({ credentials }),
        (error: unknown) => ({ error }),
      );
      if (!isMounted) return;
      setResult(next);
      const { tokens = [], hosts = [] } = next.credentials ?? {};
      timer = setTimeout(refresh, REFRESH_MS + (tokens.length + hosts.length) * REFRESH_ENTRY_MS);
    };
    void refresh();
    return () => {
      isMounted = false;
      clearTimeout(timer);
    };
  }, []);
  return result;
}

const collator = new Intl.Collator('en');
const compareNames = (a: { name: string }, b: { name: string }): number => collator.compare(a.name, b.name);
const rankState = ({ state }: ListedToken): number => (state === 'active' ? 0 : 1);

async function readCredentials(): Promise<Credentials> {
  const tokens: ListedToken[] = [];
  const hosts: EnrolledHost[] = [];
  let cursor = '';
  do {
    const response = await send(`/credentials?cursor=${cursor}`);
    const page = (await response.json()) as Omit<Credentials, 'revokedNodes'> & { next: string };
    tokens.push(...page.tokens);
    hosts.push(...page.hosts);
    cursor = page.next;
  } while (cursor !== '');
  const { hosts: revoked = [] } = await rpc<{ hosts?: { name: string; revoked_ms: string }[] }>(
    'credentials/revocations',
  );
  return {
    tokens: tokens.sort((a, b) => rankState(a) - rankState(b) || compareNames(a, b) || a.created - b.created),
    hosts: hosts.sort((a, b) => compareNames(a, b) || collator.compare(a.pool, b.pool)),
    revokedNodes: revoked.map(({ name, revoked_ms }) => ({ name, revoked: Number(revoked_ms) })).sort(compareNames),
  };
}
