/** What a renderer publishes about a file that uses `routes`, so that others can compute the table that it serves. */
import { type CertificateReport, isCertificateReport } from './certificate-report.ts';
import { isObject, isOptionalString, isRecordOf, isString, isStringList } from './json.ts';

/** Limit on the entries of each list in a report. */
export const REPORTED_ITEMS_MAX = 100;

/** Limit on {@link RoutingReport.owners}. One copied service can contest many routes. */
export const REPORTED_OWNERS_MAX = 1_000;

/** Applied by routes/policy.ts. */
export interface RoutePolicy {
  /** The services that may declare routes in each domain, including its subdomains. Other domains are open to all. */
  readonly domains: Readonly<Record<string, readonly string[]>>;
  readonly allowHostless: boolean;
  readonly allowLoopback: boolean;
  /** The ports that TCP routes may claim. Omitted if there is none. A renderer never has `any`. */
  readonly tcpPorts?: readonly number[] | 'any';
}

/** A host for which the proxy has not answered the renderer's probe. */
export interface UnservedHost {
  /** As in a route. Omitted if there are too many to list, in which case the entry stands for all hosts. */
  readonly host?: string | undefined;
  /** Omitted while a reload may still be pending. */
  readonly reason?: string | undefined;
}

/** A route that answers 503, because the renderer cannot apply its options. */
export interface RefusedRoute {
  /** The host and path. Omitted if there are too many to list, in which case any other route may be affected. */
  readonly route?: string | undefined;
  readonly reason: string;
}

/** An instance whose routes are not served, because another user's service holds its address. */
export interface TakenAddress {
  readonly service: string;
  readonly id: string;
  readonly reason: string;
}

export interface RoutingReport {
  readonly policy: RoutePolicy;
  /** Routes that answer 503 because their last instance has left. `route` is in the form of `formatRoute`. */
  readonly retained: readonly { readonly route: string; readonly service: string }[];
  /** Routes whose upstream includes `count` held instances. The store no longer has their declarations. */
  readonly held: readonly { readonly route: string; readonly service: string; readonly count: number }[];
  /** The owners of the routes that other services declare too. `route` is the host and path. Omitted if there is none. */
  readonly owners?: readonly { readonly route: string; readonly service: string }[] | undefined;
  /** Set if the renderer reads the owner records, and therefore follows a move. */
  readonly readsOwners?: boolean | undefined;
  /** Omitted if there is none. */
  readonly taken?: readonly TakenAddress[] | undefined;
  /** Omitted if the renderer does not probe. */
  readonly unserved?: readonly UnservedHost[] | undefined;
  readonly refused: readonly RefusedRoute[];
  /** One sentence for each unusable file or record, and for each entry of `certificates` that has a problem. */
  readonly certificateProblems: readonly string[];
  /** Omitted if the renderer has no state directory. */
  readonly certificates?: CertificateReport | undefined;
  /** One sentence for each include file that is not in use as it is. Omitted if there is none. */
  readonly includeProblems?: readonly string[] | undefined;
  /** One sentence for each file that cannot be saved in the state directory. Omitted if there is none. */
  readonly stateProblems?: readonly string[] | undefined;
  /** Set if the template is a copy of the built-in template of the older `version`, which may be `unmarked`. */
  readonly outdatedTemplate?: { readonly path: string; readonly version: string } | undefined;
}

export function isRoutingReport(value: unknown): value is RoutingReport {
  if (!isObject(value)) return false;
  const { policy, retained, held, owners = [], readsOwners = false, taken = [], unserved = [], refused } = value;
  const { certificateProblems, certificates, includeProblems = [], stateProblems = [], outdatedTemplate } = value;
  const isDeclaration = (item: unknown): item is Record<string, unknown> =>
    isObject(item) && isString(item.route) && isString(item.service);
  return (
    isObject(policy) &&
    isRecordOf(policy.domains, isStringList) &&
    [policy.allowHostless, policy.allowLoopback, readsOwners].every((flag) => typeof flag === 'boolean') &&
    (policy.tcpPorts === undefined || (Array.isArray(policy.tcpPorts) && policy.tcpPorts.every(Number.isInteger))) &&
    Array.isArray(retained) &&
    retained.every(isDeclaration) &&
    Array.isArray(held) &&
    held.every((item) => isDeclaration(item) && Number.isSafeInteger(item.count)) &&
    Array.isArray(owners) &&
    owners.every(isDeclaration) &&
    Array.isArray(taken) &&
    taken.every((item) => isObject(item) && [item.service, item.id, item.reason].every(isString)) &&
    Array.isArray(unserved) &&
    unserved.every((item) => isObject(item) && [item.host, item.reason].every(isOptionalString)) &&
    Array.isArray(refused) &&
    refused.every((item) => isObject(item) && isOptionalString(item.route) && isString(item.reason)) &&
    isStringList(certificateProblems) &&
    (certificates === undefined || isCertificateReport(certificates)) &&
    isStringList(includeProblems) &&
    isStringList(stateProblems) &&
    (outdatedTemplate === undefined ||
      (isObject(outdatedTemplate) && [outdatedTemplate.path, outdatedTemplate.version].every(isString)))
  );
}
