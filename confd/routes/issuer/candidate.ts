/** Takes part in the group's election, and runs the issuer while this renderer is the oldest member. */
import { createHash, randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { EtcdClient } from '../../../client/kv/api.ts';
import { isDenial } from '../../../client/kv/denial.ts';
import { isTransient } from '../../../core/errors.ts';
import { ROSTER_VERSION } from '../../../core/util/roster-version.ts';
import { AcmeClient } from '../../../lib/acme/client.ts';
import { computeThumbprint, generateKey } from '../../../lib/acme/keys.ts';
import { checkChallenge } from '../../../lib/acme/self-check.ts';
import { parseCertificate } from '../../../lib/certificates/certificate.ts';
import { type Logger, toErrorMessage } from '../../../lib/host/log.ts';
import { ScheduledTask } from '../../../lib/host/scheduled-task.ts';
import { ACCOUNT_PATH, isPathOf, type RecordPath } from '../../../model/certificates/record-keys.ts';
import type { Account, Member } from '../../../model/certificates/records.ts';
import { replaceValue } from '../../../model/certificates/register.ts';
import { REPORTED_ITEMS_MAX } from '../../../model/routing-report.ts';
import { digest } from '../certificates/certificate-store.ts';
import type { CertificateGroup } from '../certificates/group.ts';
import type { AcmeSettings } from '../certificates/settings.ts';
import { IssuerDriver } from './driver.ts';
import { Issuer, type IssuerView, isOrderable, type Obstacle } from './issuer.ts';
import { MemberKey } from './member-key.ts';

/** After a start or a restore, the other renderers get this long to write back the certificates that the store lacks. */
export const SETTLE_MS = 10_000;
const REVIEW_INTERVAL_MS = 1_000;
/** Paces the writes of the member record while many hosts are being confirmed. */
const REVIEW_DELAY_MS = 100;

export interface CandidateDeps {
  readonly settings: AcmeSettings;
  readonly client: EtcdClient;
  readonly group: CertificateGroup;
  readonly node: string;
  readonly log: Logger;
  /** Undefined until the routes are known. */
  readHosts(): IssuerView['hosts'] | undefined;
  /** Whether the proxy has been seen to answer the host's challenge for the current account. */
  answersChallenge(host: string): boolean;
}

interface Term {
  readonly account: Account;
  readonly driver: IssuerDriver;
  readonly stop: AbortController;
}

export class Candidate {
  readonly #deps: CandidateDeps;
  readonly #reviewer = new ScheduledTask(() => this.#review(), { unref: true });
  #memberKey: MemberKey | undefined;
  #own: Member | undefined;
  /** The hosts behind the digest in `#own`. */
  #ownHosts: IssuerView['hosts'] = new Map();
  /** Oldest first. */
  #members: readonly { readonly path: RecordPath; readonly member: Member }[] = [];
  #term: Term | undefined;
  #error: string | undefined;

  constructor(deps: CandidateDeps) {
    this.#deps = deps;
  }

  get isIssuer(): boolean {
    return this.#term !== undefined;
  }

  /** The node of the elected renderer. */
  get leader(): string | undefined {
    return this.#members[0]?.member.node;
  }

  get problem(): string | undefined {
    const problem = this.#error ?? this.#term?.driver.issuer.problem;
    return problem && `cannot order certificates from ${this.#deps.settings.directory}: ${problem}`;
  }

  findObstacle(host: string): Obstacle | undefined {
    return this.#term?.driver.issuer.findObstacle(host);
  }

  /** Call this when the hosts or the group's records change. */
  update(): void {
    this.#reviewer.runIn(REVIEW_DELAY_MS);
    this.#term?.driver.wake();
  }

  async close(): Promise<void> {
    await this.#reviewer.close();
    await this.#resign();
  }

  async #review(): Promise<void> {
    try {
      this.#error = await this.#stand();
    } catch (error) {
      this.#error = toErrorMessage(error);
      await this.#resign();
    }
    this.#reviewer.runIn(REVIEW_INTERVAL_MS);
  }

  /** Returns the reason if this renderer may not write its record. */
  async #stand(): Promise<string | undefined> {
    const { client, group } = this.#deps;
    const hosts = this.#deps.readHosts();
    const isReadable = group.access === 'granted' && !group.replica.isUnreadable(ACCOUNT_PATH);
    const account = isReadable
      ? (group.replica.read(ACCOUNT_PATH)?.current ?? (await this.#createAccount()))
      : undefined;
    if (account === undefined || hosts === undefined) return void (await this.#resign());
    const cause = this.#memberKey?.problem?.cause;
    const isStalled = this.#members.length > 1 && this.#term?.driver.issuer.isStalled(this.#term.driver.nowMs);
    const isOverwritten = cause !== undefined && !isTransient(cause) && !isDenial(cause);
    // A new record is the youngest one.
    if (isStalled || isOverwritten) await this.#resign();
    this.#own = this.#describe(account, hosts);
    this.#ownHosts = hosts;
    this.#memberKey ??= new MemberKey(client, group.prefix);
    this.#memberKey.update(this.#own, group.cipher);
    const before = JSON.stringify(this.#members);
    this.#members = this.#listMembers();
    const isElected =
      this.#members[0]?.path === this.#memberKey.path && performance.now() >= group.listedMs + SETTLE_MS;
    if (!isElected || this.#term?.account.key !== account.key) await this.#endTerm();
    if (isElected) this.#term ??= this.#beginTerm(account);
    if (JSON.stringify(this.#members) !== before) this.#term?.driver.wake();
    return cause === undefined || isTransient(cause) ? undefined : toErrorMessage(cause);
  }

  async #createAccount(): Promise<Account | undefined> {
    const { group } = this.#deps;
    const key = generateKey();
    const account = { key, thumbprint: await computeThumbprint(key), id: randomUUID(), rank: -Date.now() };
    const register = group.replica.read(ACCOUNT_PATH);
    if (register?.current === undefined && !group.replica.isUnreadable(ACCOUNT_PATH))
      await group.commit([group.replica.prepare(ACCOUNT_PATH, replaceValue(register, account))]);
    return group.replica.read(ACCOUNT_PATH)?.current;
  }

  #describe({ thumbprint }: Account, hosts: IssuerView['hosts']): Member {
    const { settings, node } = this.#deps;
    const orderable = [...hosts.keys()].filter((host) => isOrderable(host, settings.domains)).sort();
    const unconfirmed = orderable.filter((host) => !this.#deps.answersChallenge(host));
    return {
      node,
      digest: digest([thumbprint, ...orderable].join()),
      unconfirmed: unconfirmed.length > REPORTED_ITEMS_MAX ? undefined : unconfirmed,
    };
  }

  #listMembers(): { path: RecordPath; member: Member }[] {
    const { replica } = this.#deps.group;
    return [...replica.stored]
      .filter(([path]) => isPathOf(path, 'members'))
      .sort(([, a], [, b]) => a.createRevision - b.createRevision)
      .flatMap(([path]) => {
        const member = replica.read(path as RecordPath<'members'>);
        return member === undefined ? [] : { path, member };
      });
  }

  #beginTerm(account: Account): Term {
    const { settings, group, log } = this.#deps;
    const { directory, email, caFile } = settings;
    const stop = new AbortController();
    const { signal } = stop;
    const ca = caFile === undefined ? undefined : readFileSync(caFile, 'utf8');
    const userAgent = `roster/${ROSTER_VERSION} node/${process.versions.node}`;
    const phase = createHash('sha256').update(account.thumbprint).digest().readUInt32BE() / 2 ** 32;
    const createSecrets = () => ({ id: randomUUID(), key: generateKey() });
    const driver = new IssuerDriver(new Issuer({ settings, replica: group.replica, phase, createSecrets }), {
      authority: new AcmeClient({ directory, email, accountKey: account.key, userAgent, ca, signal }),
      log,
      readHosts: () => this.#deps.readHosts() ?? new Map(),
      listUnready: (host) => this.#listUnready(host),
      commit: (changes) => group.commit(changes),
      check: (host) => checkChallenge(host, account.thumbprint, { signal }),
      parseCertificate,
    });
    log.info({ directory }, 'this renderer is now the certificate issuer');
    driver.wake();
    return { account, driver, stop };
  }

  #listUnready(host: string): string[] {
    const isReady = ({ digest, unconfirmed }: Member): boolean =>
      digest === this.#own?.digest && this.#ownHosts.has(host) && unconfirmed?.includes(host) === false;
    return [...new Set(this.#members.filter(({ member }) => !isReady(member)).map(({ member }) => member.node))];
  }

  async #endTerm(): Promise<void> {
    const term = this.#term;
    this.#term = undefined;
    await term?.driver.close();
    term?.stop.abort();
  }

  async #resign(): Promise<void> {
    const memberKey = this.#memberKey;
    this.#memberKey = undefined;
    await Promise.all([this.#endTerm(), memberKey?.close()]);
  }
}
