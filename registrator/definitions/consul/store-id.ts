/**
 * Maps Consul IDs to store IDs. A Consul ID is unique per node and may contain any character. A store ID is unique per
 * service and must be a valid key segment.
 */
import { createHash } from 'node:crypto';
import { formatDefaultId, type Protocol } from '../../../model/services/instance.ts';
import { findNameError } from '../../../model/services/name-rules.ts';

/** The gliderlabs/registrator ID format: `<hostname>:<container>:<port>`, optionally followed by the protocol. */
const REGISTRATOR_ID = /^([^:]+):[^:]+:\d+(?::(tcp|udp|sctp))?$/;
const READABLE_CHARS_MAX = 100;

export function parseRegistratorId(id: string): { readonly host: string; readonly protocol: Protocol } | undefined {
  const [, host, protocol = 'tcp'] = REGISTRATOR_ID.exec(id) ?? [];
  return host === undefined ? undefined : { host, protocol: protocol as Protocol };
}

/** The result always starts with `node`, so no ID can address another node's key. */
export function toStoreId(node: string, id: string, port: number): string {
  const { host, protocol = 'tcp' } = parseRegistratorId(id) ?? {};
  const plain = host === node ? id : formatDefaultId(node, id, port, protocol);
  if (findNameError(plain) === undefined && !/\p{Surrogate}/u.test(plain)) return plain;
  // Percent-encoding is not an option, because proxies use IDs as server names. The hash distinguishes `a/b` from
  // `a-b`.
  const readable = id.replace(/[^\w.-]/g, '-').slice(0, READABLE_CHARS_MAX);
  const hash = createHash('sha256').update(JSON.stringify(id)).digest('hex').slice(0, 10);
  return formatDefaultId(node, `${readable}-${hash}`, port, protocol);
}
