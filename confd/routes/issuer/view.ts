/** What the issuer knows about the routes, and what it reports about them. */
import type { Validity } from '../../../model/certificates/validity.ts';
import { isInDomains } from '../../../model/routes/policy.ts';
import { isWildcard } from '../../../model/routes/route.ts';

export interface RoutedHost {
  readonly service: string;
  /** The certificates for the host that Roster does not renew. */
  readonly external: readonly Validity[];
}

export interface IssuerView {
  readonly nowMs: number;
  readonly hosts: ReadonlyMap<string, RoutedHost>;
  /** Returns the load balancers that are not known to answer the host's challenge. */
  listUnready(host: string): readonly string[];
}

/** Why a host that needs a certificate has none yet. */
export interface Obstacle {
  readonly reason: string;
  readonly retryAtMs?: number | undefined;
}

/** From a renderer's settings, or from its record in the group. */
interface Scope {
  readonly domains?: readonly string[];
  readonly dnsDomains?: readonly string[];
}

export const usesDns = (host: string, { dnsDomains = [] }: Scope): boolean => isInDomains(host, dnsDomains);

export const isOrderableOverHttp = (host: string, domains: readonly string[]): boolean =>
  !isWildcard(host) && isInDomains(host, domains);

export const isOrderable = (host: string, scope: Scope): boolean =>
  usesDns(host, scope) || isOrderableOverHttp(host, scope.domains ?? []);

/** No public CA issues certificates for these. */
const PRIVATE_HOST = /(?:^|[.])(?:localhost|local|internal|home[.]arpa)$/;

/** RFC 2606. Caddy would ask a public CA for these, in vain. */
const RESERVED_HOST = /(?:^|[.])(?:test|example|invalid)$/;

/** Whether Caddy may provide the certificate of a new host itself. */
export const isLeftToCaddy = (host: string, domains: readonly string[]): boolean =>
  domains.length === 0 ? !RESERVED_HOST.test(host) : PRIVATE_HOST.test(host) && !isOrderableOverHttp(host, domains);

export const describeUnready = (nodes: readonly string[]): string =>
  nodes.length === 0 ? '' : `; not confirmed to answer the challenge: ${nodes.slice(0, 10).join(', ')}`;
