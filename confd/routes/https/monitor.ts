/** Finds out which certificate each routed host really has, and reports what is wrong. */
import type { Logger } from '../../../lib/log/log.ts';
import { ProblemLog } from '../../../lib/log/problem-log.ts';
import { type CertificateEntry, describeProblem } from '../../../model/certificate-report.ts';
import { findDueTime } from '../../../model/certificates/validity.ts';
import { append } from '../../../model/grouping.ts';
import { isInDomains } from '../../../model/routes/policy.ts';
import { isWildcard, toWildcard } from '../../../model/routes/route.ts';
import type { CertificateCheck } from '../certificates/certificate-screen.ts';
import type { CertificateStore } from '../certificates/certificate-store.ts';
import { type HttpsSettings, LETS_ENCRYPT_STAGING } from '../certificates/settings.ts';
import type { IssuerCandidate } from '../issuer/candidate.ts';
import { isLeftToCaddy, isOrderable, type Obstacle } from '../issuer/view.ts';
import { ANY_CERTIFICATE, HandshakeProbe, identifyLeaf } from '../probing/handshake-probe.ts';
import { type HostFacts, judgeHost, mergeEntries } from './entries.ts';

/** A host that has waited this long for the issuer counts as missing, even if nobody has reported a failure. */
const PENDING_MS_MAX = 120_000;

/** What a proxy's resource says about it. */
export interface ServingProxy {
  readonly httpsPort: number;
  /** Set for Caddy. */
  readonly managesCertificates: boolean;
  /** False if the user's own template lacks the rule. */
  readonly answersChallenges: boolean;
  readonly checkCertificates: CertificateCheck | undefined;
}

export interface MonitorDeps {
  readonly settings: HttpsSettings;
  readonly store: CertificateStore;
  readonly hasDirectory: boolean;
  /** Whether the proxy may be probed. */
  readonly isProbing: boolean;
  readonly log: Logger;
  onProbe(): void;
}

export interface Surroundings {
  /** Each routed host or wildcard, and whether it has instances. */
  readonly hosts: ReadonlyMap<string, boolean>;
  readonly proxy: ServingProxy | undefined;
  readonly candidate: IssuerCandidate | undefined;
  /** Those that are not about one host. */
  readonly problems: readonly string[];
}

export class CertificateMonitor {
  readonly #deps: MonitorDeps;
  readonly #problemLog: ProblemLog<{ problem: string }>;
  #probe: { readonly port: number; readonly probe: HandshakeProbe } | undefined;
  /** Since when each host has been without a certificate, on the `performance.now()` clock. */
  #waitingSince: ReadonlyMap<string, number> = new Map();
  #entries: readonly CertificateEntry[] = [];
  #problems: readonly string[] = [];

  constructor(deps: MonitorDeps) {
    this.#deps = deps;
    this.#problemLog = new ProblemLog(deps.log, 'certificate problem');
  }

  /** Worst first. */
  get entries(): readonly CertificateEntry[] {
    return this.#entries;
  }

  get problems(): readonly string[] {
    return this.#problems;
  }

  update(surroundings: Surroundings): void {
    const { settings, store, hasDirectory } = this.#deps;
    const { hosts: all, proxy } = surroundings;
    const usesHttps = hasDirectory || settings.needsStore || proxy?.managesCertificates || store.summary !== undefined;
    // A route without instances is about to expire, so it needs no new certificate.
    const hosts = usesHttps ? [...all].flatMap(([host, isActive]) => (isActive || store.find(host) ? host : [])) : [];
    const probe = this.#updateProbe(hosts, proxy);
    const waiting = hosts.filter((host) => store.find(host) === undefined);
    this.#waitingSince = new Map(waiting.map((host) => [host, this.#waitingSince.get(host) ?? performance.now()]));
    const nowMs = Date.now();
    const routed = hosts.flatMap((host) => judgeHost(this.#gatherFacts(host, probe, surroundings), nowMs) ?? []);
    const used = new Set(routed.map(({ name }) => name));
    const unused = [...store.choices].flatMap(([name, copy]): CertificateEntry | [] => {
      const { source, validToMs: expiresMs } = store.copies.get(copy)!;
      const state = source === 'directory' && expiresMs < nowMs ? 'expired' : 'unused';
      return used.has(name) ? [] : { name, state, source, expiresMs };
    });
    this.#entries = mergeEntries([...routed, ...unused]);
    this.#problems = [...surroundings.problems, ...this.#entries.flatMap((entry) => describeProblem(entry) ?? [])];
    this.#problemLog.update(this.#problems.map((problem) => ({ problem })));
  }

  async close(): Promise<void> {
    await this.#probe?.probe.close();
  }

  #updateProbe(hosts: readonly string[], proxy: ServingProxy | undefined): HandshakeProbe | undefined {
    const { store, isProbing } = this.#deps;
    if (!isProbing || proxy === undefined) return undefined;
    if (this.#probe?.port !== proxy.httpsPort) {
      void this.close();
      this.#probe = { port: proxy.httpsPort, probe: new HandshakeProbe(proxy.httpsPort, () => this.#deps.onProbe()) };
    }
    const leaves = new Map<string, string[]>();
    for (const { names, pem } of proxy.managesCertificates ? store.copies.values() : [])
      for (const name of names) append(leaves, name, identifyLeaf(pem));
    const listAnswers = (host: string): string[] => {
      const chosen = store.copies.get(store.find(host) ?? '');
      if (!proxy.managesCertificates) return chosen ? [identifyLeaf(chosen.pem)] : [];
      // Caddy chooses for itself among the certificates that match a host.
      return chosen ? [host, toWildcard(host)].flatMap((name) => leaves.get(name) ?? []) : [ANY_CERTIFICATE];
    };
    const answers = hosts.map((host) => [host, listAnswers(host)] as const).filter(([, own]) => own.length > 0);
    this.#probe.probe.update(new Map(answers));
    return this.#probe.probe;
  }

  #gatherFacts(host: string, handshakes: HandshakeProbe | undefined, { proxy, candidate }: Surroundings): HostFacts {
    const { settings, store } = this.#deps;
    const own = store.copies.get(store.find(host) ?? '');
    const validity = handshakes?.findValidity(host) ?? own;
    const certificate = validity && { ...validity, source: own?.source ?? 'caddy' };
    const isOrdered = isOrderable(host, settings.acme ?? {}) || isOrderable(host, candidate?.elected ?? {});
    const isCaddys = proxy?.managesCertificates && isLeftToCaddy(host, settings.acme?.domains ?? []);
    const provider = isOrdered ? 'acme' : isCaddys ? 'caddy' : undefined;
    const probe = handshakes?.getState(host);
    const needsCertificate = own === undefined || own.isRevoked || Date.now() >= findDueTime(own);
    const sharedObstacle = needsCertificate ? this.#findSharedObstacle(host, isOrdered, candidate) : undefined;
    const obstacle = sharedObstacle ?? candidate?.findObstacle(host);
    return {
      name: own === undefined || store.choices.has(host) ? host : toWildcard(host),
      certificate,
      isStaging: own?.directory === LETS_ENCRYPT_STAGING,
      isRevoked: own?.isRevoked ?? false,
      probe,
      provider,
      isMuted: isInDomains(host, settings.mutedDomains),
      obstacle: obstacle ?? (certificate ? undefined : this.#explainAbsence(host, provider, probe?.reason, candidate)),
    };
  }

  /** The issuer records neither of these for a host, and without the CA it cannot even tell which hosts are due. */
  #findSharedObstacle(host: string, isOrdered: boolean, candidate: IssuerCandidate | undefined): Obstacle | undefined {
    const source = this.#deps.store.findRejectedSource(host);
    const rejection = source && { reason: `the proxy rejects the ${source} certificate` };
    if (!isOrdered || source === 'acme') return rejection;
    return candidate?.outage;
  }

  #explainAbsence(
    host: string,
    provider: HostFacts['provider'],
    probeFailure: string | undefined,
    candidate: IssuerCandidate | undefined,
  ): Obstacle | undefined {
    if (provider === 'acme') {
      if (performance.now() - this.#waitingSince.get(host)! < PENDING_MS_MAX) return undefined;
      return {
        reason: candidate?.elected ? `waiting for the issuer on ${candidate.elected.node}` : 'no issuer is elected',
      };
    }
    if (provider === 'caddy' && probeFailure === undefined) return undefined;
    const remedy = 'import one with rosterctl certificate import, or set --mute-certificate-alerts';
    if (isWildcard(host))
      return { reason: `a wildcard needs --acme-domain and --acme-dns-hook for its domain; otherwise, ${remedy}` };
    if (provider === 'caddy') return { reason: `Caddy does not serve one (${probeFailure}); see its log` };
    return { reason: this.#deps.settings.acme ? `the host is not in an --acme-domain; ${remedy}` : remedy };
  }
}
