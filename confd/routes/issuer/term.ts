/** Connects the issuer to the real CA. Loaded on demand, because the X.509 library is slow to import. */
import { createHash, randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { ROSTER_VERSION } from '../../../core/util/roster-version.ts';
import { AcmeClient } from '../../../lib/acme/client.ts';
import { createDnsSolver } from '../../../lib/acme/dns-solver.ts';
import { readMacKey } from '../../../lib/acme/external-account.ts';
import { computeThumbprint, generateKey } from '../../../lib/acme/keys.ts';
import { checkChallenge } from '../../../lib/acme/self-check.ts';
import { parseCertificate } from '../../../lib/certificates/certificate.ts';
import type { Account } from '../../../model/certificates/records.ts';
import type { CertificateGroup } from '../certificates/group.ts';
import type { AcmeSettings } from '../certificates/settings.ts';
import { type DriverDeps, IssuerDriver } from './driver.ts';
import { Issuer } from './issuer.ts';

/** One renderer's time in office. */
export interface Term {
  readonly account: Account;
  readonly driver: IssuerDriver;
  end(): Promise<void>;
}

export interface TermDeps extends Pick<DriverDeps, 'log' | 'readHosts' | 'listUnready'> {
  readonly settings: AcmeSettings;
  readonly group: CertificateGroup;
}

export async function generateAccount(): Promise<Account> {
  const key = generateKey();
  return { key, thumbprint: await computeThumbprint(key) };
}

/** Throws if the CA file cannot be read. */
export function beginTerm(account: Account, { settings, group, ...deps }: TermDeps): Term {
  const { directory, email, caFile, dns, externalAccount: binding } = settings;
  const stop = new AbortController();
  const { signal } = stop;
  const ca = caFile === undefined ? undefined : readFileSync(caFile, 'utf8');
  const userAgent = `roster/${ROSTER_VERSION} node/${process.versions.node}`;
  const phase = createHash('sha256').update(account.thumbprint).digest().readUInt32BE() / 2 ** 32;
  const createSecrets = () => ({ id: randomUUID(), key: generateKey() });
  const externalAccount = binding && { keyId: binding.keyId, readKey: () => readMacKey(binding.keyFile) };
  const driver = new IssuerDriver(new Issuer({ settings, replica: group.replica, phase, createSecrets }), {
    ...deps,
    authority: new AcmeClient({ directory, email, externalAccount, accountKey: account.key, userAgent, ca, signal }),
    dns: dns && createDnsSolver(dns.hook, account.thumbprint, { resolvers: dns.resolvers, signal }),
    commit: (changes) => group.commit(changes),
    check: (host) => checkChallenge(host, account.thumbprint, { signal }),
    parseCertificate,
  });
  deps.log.info({ directory }, 'this renderer is now the certificate issuer');
  driver.wake();
  return { account, driver, end: () => driver.close().then(() => stop.abort()) };
}
