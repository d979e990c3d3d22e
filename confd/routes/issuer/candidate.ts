/**
 * Takes part in the group's election, and runs the issuer while this renderer is elected. A renderer without `--acme-email`
 * takes part too, once the group has an account, so that the others know that it cannot answer challenges.
 */
import { randomUUID } from 'node:crypto';
import type { EtcdClient } from '../../../client/kv/api.ts';
import { isDenial } from '../../../client/kv/denial.ts';
import { isTransient } from '../../../core/errors.ts';
import { checkHook } from '../../../lib/acme/dns-hook.ts';
import { checkMacKey } from '../../../lib/acme/external-account.ts';
import { ScheduledTask } from '../../../lib/async/scheduled-task.ts';
import { readFileOrEmpty } from '../../../lib/files/read-file.ts';
import { type Logger, toErrorMessage } from '../../../lib/log/log.ts';
import { CERTIFICATE_PATTERN } from '../../../lib/tls/trust-anchors.ts';
import { ACCOUNT_PATH, isPathOf, type RecordPath } from '../../../model/certificates/record-keys.ts';
import type { Account, CertificateGroupMember } from '../../../model/certificates/records.ts';
import { replaceValue } from '../../../model/certificates/register.ts';
import { decodeName } from '../../../model/renderer-report.ts';
import { REPORTED_ITEMS_MAX } from '../../../model/routing-report.ts';
import { digest } from '../certificates/digest.ts';
import type { CertificateGroup } from '../certificates/group.ts';
import type { AcmeSettings } from '../certificates/settings.ts';
import { describeDisagreement, electIssuer, findIncumbent, findObjection } from './election.ts';
import { MemberKey, VOTES_PATH } from './member-key.ts';
import type { Term } from './term.ts';
import { type IssuerView, isOrderableOverHttp, type Obstacle } from './view.ts';

/** After a start or a restore, the other renderers get this long to write back the certificates that the store lacks. */
export const SETTLE_MS = 10_000;
/** An issuer that resigns over an outage reports it for this long, until its successor has tried the CA itself. */
const HANDOVER_MS = 60_000;
const REVIEW_INTERVAL_MS = 1_000;
/** Paces the writes of the member record while many hosts are being confirmed. */
const REVIEW_DELAY_MS = 100;
/** Keeps a vote far below the store's limit on a request. */
const SHARED_CA_CHARS_MAX = 256 * 1_024;

export interface CandidateDeps {
  readonly settings: AcmeSettings | undefined;
  readonly client: EtcdClient;
  readonly group: CertificateGroup;
  readonly node: string;
  readonly log: Logger;
  /** Undefined until the routes are known. */
  readHosts(): IssuerView['hosts'] | undefined;
  /** Whether the proxy has been seen to answer the host's challenge for the current account. */
  answersChallenge(host: string): boolean;
}

type ListedMember = CertificateGroupMember & { readonly path: RecordPath };

export class IssuerCandidate {
  readonly #deps: CandidateDeps;
  readonly #reviewer = new ScheduledTask(() => this.#review(), { unref: true });
  #memberKey: MemberKey | undefined;
  #voteKey: MemberKey | undefined;
  /** This renderer's record, and the hosts behind its digest. */
  #own: { readonly member: CertificateGroupMember; readonly hosts: IssuerView['hosts'] } | undefined;
  /** Oldest first. */
  #members: readonly ListedMember[] = [];
  #elected: ListedMember | undefined;
  #term: Term | undefined;
  #error: string | undefined;
  #hookProblem: string | undefined;
  #keyProblem: string | undefined;
  /** On the `performance.now()` clock. */
  #handover: { readonly problem: string | undefined; readonly untilMs: number } | undefined;

  constructor(deps: CandidateDeps) {
    this.#deps = deps;
  }

  get isIssuer(): boolean {
    return this.#term !== undefined;
  }

  /** The member that issues, or is about to. */
  get elected(): CertificateGroupMember | undefined {
    return this.#elected;
  }

  get problems(): string[] {
    const { settings } = this.#deps;
    const error = this.#error ?? this.#term?.driver.issuer.problem ?? this.#findHandoverProblem();
    const failure = settings && error && `cannot order certificates from ${settings.directory}: ${error}`;
    const hookProblem = this.#hookProblem && `--acme-dns-hook: ${this.#hookProblem}`;
    const keyProblem = this.#keyProblem && `--acme-eab-key-file: ${this.#keyProblem}`;
    const leftovers = this.#term?.driver.issuer.leftovers ?? [];
    return [
      failure || [],
      hookProblem ?? [],
      keyProblem ?? [],
      leftovers,
      describeDisagreement(this.#members) ?? [],
    ].flat();
  }

  /** Why no host can get a certificate. This renderer's own error does not count while another renderer is elected. */
  get outage(): Obstacle | undefined {
    const isResponsible = (this.#elected?.node ?? this.#deps.node) === this.#deps.node;
    const reason = (isResponsible ? this.#error : undefined) ?? this.#findHandoverProblem();
    return this.#term?.driver.outage ?? (reason === undefined ? undefined : { reason });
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
    await Promise.all([this.#resign(), this.#voteKey?.leave()]);
  }

  #findHandoverProblem(): string | undefined {
    const { problem, untilMs = 0 } = this.#handover ?? {};
    return performance.now() < untilMs && !this.#term?.driver.hasConnected ? problem : undefined;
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

  /** Returns the reason if this renderer cannot be elected. */
  async #stand(): Promise<string | undefined> {
    const { settings, client, group, node } = this.#deps;
    const [account, hosts] = [await this.#findAccount(), this.#deps.readHosts()];
    if (account === undefined || hosts === undefined) {
      [this.#members, this.#elected] = [[], undefined];
      await this.#resign();
      return undefined;
    }
    const cause = this.#memberKey?.problem?.cause;
    const isStalled = this.#members.length > 1 && this.#term?.driver.issuer.isStalled(this.#term.driver.nowMs);
    const isOverwritten = cause !== undefined && !isTransient(cause) && !isDenial(cause);
    if (isStalled) this.#handover = { problem: this.outage?.reason, untilMs: performance.now() + HANDOVER_MS };
    // A new record is the youngest one.
    if (isStalled || isOverwritten) await this.#resign();
    this.#hookProblem = settings?.dns && checkHook(settings.dns.hook);
    this.#keyProblem = settings?.externalAccount && checkMacKey(settings.externalAccount.keyFile);
    this.#own = { member: this.#describe(account, hosts), hosts };
    this.#memberKey ??= MemberKey.forCandidacy(client, group.prefix);
    this.#memberKey.update(this.#own.member, group.cipher);
    this.#voteKey ??= MemberKey.forVote(client, group.prefix, node);
    const vote = settings && { directory: settings.directory, ca: readSharedCa(settings) };
    this.#voteKey.update({ node, digest: '', ...vote }, group.cipher);

    const before = JSON.stringify(this.#members);
    const incumbent = findIncumbent(group.replica.listCertificates().values(), Date.now());
    this.#members = this.#listMembers();
    const electorate = { members: this.#members, votes: this.#listVotes(incumbent), incumbent };
    this.#elected = electIssuer(electorate);
    const isElected = this.#elected?.path === this.#memberKey.path && performance.now() >= group.listedMs + SETTLE_MS;
    if (!isElected || this.#term?.account.key !== account.key) await this.#endTerm();
    if (isElected && settings !== undefined) this.#term ??= await this.#beginTerm(account, settings);
    if (JSON.stringify(this.#members) !== before) this.#term?.driver.wake();
    if (cause !== undefined && !isTransient(cause)) return toErrorMessage(cause);
    return settings && findObjection(settings.directory, electorate);
  }

  /** Creates the account if the group has none. */
  async #findAccount(): Promise<Account | undefined> {
    const { settings, group } = this.#deps;
    const { replica } = group;
    const isReadable = (): boolean => group.access === 'granted' && !replica.isUnreadable(ACCOUNT_PATH);
    const isMissing = (): boolean => isReadable() && replica.read(ACCOUNT_PATH)?.current === undefined;
    if (settings !== undefined && isMissing()) {
      const account = await (await import('./term.ts')).generateAccount();
      const register = replaceValue(replica.read(ACCOUNT_PATH), { ...account, id: randomUUID(), rank: -Date.now() });
      if (isMissing()) await group.commit([replica.prepare(ACCOUNT_PATH, register)]);
    }
    return isReadable() ? replica.read(ACCOUNT_PATH)?.current : undefined;
  }

  #describe({ thumbprint }: Account, hosts: IssuerView['hosts']): CertificateGroupMember {
    const { settings, node } = this.#deps;
    if (settings === undefined) return { node, digest: '' };
    const orderable = [...hosts.keys()].filter((host) => isOrderableOverHttp(host, settings.domains)).sort();
    const unconfirmed = orderable.filter((host) => !this.#deps.answersChallenge(host));
    return {
      node,
      directory: settings.directory,
      domains: [...new Set(settings.domains)].sort(),
      dnsDomains: this.#hookProblem === undefined ? [...new Set(settings.dnsDomains)].sort() : [],
      digest: digest([thumbprint, ...orderable].join()),
      unconfirmed: unconfirmed.length > REPORTED_ITEMS_MAX ? undefined : unconfirmed,
    };
  }

  #listMembers(): ListedMember[] {
    const { replica } = this.#deps.group;
    return [...replica.stored]
      .sort(([, a], [, b]) => a.createRevision - b.createRevision)
      .flatMap(([path]) => {
        const member = isPathOf(path, 'members') && !path.startsWith(VOTES_PATH) ? replica.read(path) : undefined;
        return member === undefined ? [] : { ...member, path };
      });
  }

  /** A key rotation makes the vote of a stopped node unreadable, which must not change the group's CA. */
  #listVotes(incumbent: string | undefined): CertificateGroupMember[] {
    const { replica } = this.#deps.group;
    return [...replica.stored.keys()].flatMap((path) => {
      if (!isPathOf(path, 'members') || !path.startsWith(VOTES_PATH)) return [];
      const node = decodeName(path.slice(VOTES_PATH.length));
      return replica.read(path) ?? { node, digest: '', ...(incumbent !== undefined && { directory: incumbent }) };
    });
  }

  async #beginTerm(account: Account, settings: AcmeSettings): Promise<Term> {
    const { group, log } = this.#deps;
    const { beginTerm } = await import('./term.ts');
    const readHosts = (): IssuerView['hosts'] => this.#deps.readHosts() ?? new Map();
    return beginTerm(account, { settings, group, log, readHosts, listUnready: (host) => this.#listUnready(host) });
  }

  #listUnready(host: string): string[] {
    const isReady = ({ digest, unconfirmed }: CertificateGroupMember): boolean =>
      digest === this.#own?.member.digest && this.#own.hosts.has(host) && unconfirmed?.includes(host) === false;
    return [...new Set(this.#members.filter((member) => !isReady(member)).map(({ node }) => node))];
  }

  async #endTerm(): Promise<void> {
    const term = this.#term;
    this.#term = undefined;
    await term?.end();
  }

  async #resign(): Promise<void> {
    const memberKey = this.#memberKey;
    this.#memberKey = undefined;
    await Promise.all([this.#endTerm(), memberKey?.close()]);
  }
}

function readSharedCa({ caFile }: AcmeSettings): string | undefined {
  const text = caFile === undefined ? undefined : readFileOrEmpty(caFile).match(CERTIFICATE_PATTERN)?.join('\n');
  return text !== undefined && text.length <= SHARED_CA_CHARS_MAX ? text : undefined;
}
