/** Builds the answer for the healthy endpoints of a service. */
import { rankForClient, shuffleByWeight } from './order.ts';
import { type EncodedInstance, encodeRecord } from './records.ts';

/** Encoded records. */
export interface Records {
  readonly answers: readonly Buffer[];
  /** Optional records that save the client a follow-up query. */
  readonly additionals?: readonly Buffer[];
  /** Returns the answers in order of priority for inclusion in a truncated response. */
  readonly rankFor?: (client: string) => readonly Buffer[];
}

/** Returns the address records of a host name, or undefined if the name is outside the zone. */
export type ZoneResolver = (hostname: string, type?: string) => Buffer[] | undefined;

/**
 * A CNAME cannot coexist with other records, so, as in Consul, it is used only if no endpoint has an IP address. The
 * target's address is appended because stub resolvers do not follow CNAMEs themselves.
 */
export function answerService(all: readonly EncodedInstance[], type: string, resolve: ZoneResolver): Records {
  const endpoints = type === 'A' || type === 'AAAA' ? preferWeighted(all, type) : all;
  const findGlue = ({ target, isHostname, address }: EncodedInstance, onlyType?: string): Buffer[] =>
    (isHostname ? resolve(target, onlyType) : undefined) ??
    (address && (!onlyType || onlyType === address.type) ? [address.glue] : []);
  const shuffled = shuffleByWeight(endpoints);
  if (type !== 'SRV' && endpoints.every(({ isHostname }) => isHostname)) {
    const chosen = shuffled.find((endpoint) => findGlue(endpoint, type).length > 0) ?? shuffled[0]!;
    return { answers: [encodeRecord({ type: 'CNAME', data: chosen.target }), ...findGlue(chosen, type)] };
  }
  return {
    answers: listRecords(shuffled, type),
    additionals: type === 'SRV' ? dedupeByTarget(shuffled).flatMap((endpoint) => findGlue(endpoint)) : [],
    rankFor: (client) => listRecords(rankForClient(endpoints, client), type),
  };
}

/**
 * Drops zero-weight endpoints if others can answer the query. Address records carry no weight, so a client that uses
 * all of them would spread traffic evenly. Each IP family is considered separately because a client may support only
 * one.
 */
function preferWeighted(endpoints: readonly EncodedInstance[], type: string): readonly EncodedInstance[] {
  const weighted = endpoints.filter(({ hasZeroWeight }) => !hasZeroWeight);
  const addressed = weighted.filter(({ isHostname }) => !isHostname);
  const hasAnswer =
    addressed.length > 0 ? addressed.some(({ address }) => address?.type === type) : weighted.length > 0;
  return hasAnswer ? weighted : endpoints;
}

function listRecords(endpoints: readonly EncodedInstance[], type: string): Buffer[] {
  if (type === 'TXT') return endpoints.map(({ txt }) => txt);
  if (type === 'SRV') return endpoints.map(({ srv }) => srv).filter((srv) => srv !== undefined);
  return dedupeByTarget(endpoints).flatMap(({ isHostname, address }) =>
    !isHostname && address?.type === type ? address.answer : [],
  );
}

function dedupeByTarget(endpoints: readonly EncodedInstance[]): EncodedInstance[] {
  return [...new Map(endpoints.map((endpoint) => [endpoint.target, endpoint])).values()];
}
