/** A Consul ID is unique on its node and may contain any character. A store ID is unique in its service, and part of a key. */
import { createHash } from 'node:crypto';
import { formatDefaultId, type Protocol } from '../../../model/services/instance.ts';
import { nameFault } from '../../../model/services/name-rules.ts';

/** The IDs of gliderlabs/registrator: `<hostname>:<container>:<port>`, optionally followed by the protocol. */
const REGISTRATOR_ID = /^([^:]+):[^:]+:\d+(?::(tcp|udp|sctp))?$/;
const READABLE_CHARS_MAX = 100;

export function readRegistratorId(id: string): { readonly host: string; readonly protocol: Protocol } | undefined {
  const [, host, protocol = 'tcp'] = REGISTRATOR_ID.exec(id) ?? [];
  return host === undefined ? undefined : { host, protocol: protocol as Protocol };
}

/** The result always starts with `node`, so no ID can reach another node's key. */
export function toStoreId(node: string, id: string, port: number): string {
  const { host, protocol = 'tcp' } = readRegistratorId(id) ?? {};
  const plain = host === node ? id : formatDefaultId(node, id, port, protocol);
  if (nameFault(plain) === undefined && !/\p{Surrogate}/u.test(plain)) return plain;
  // Proxies use IDs as server names, so percent-encoding would not do. The hash keeps `a/b` and `a-b` apart.
  const readable = id.replace(/[^\w.-]/g, '-').slice(0, READABLE_CHARS_MAX);
  const hash = createHash('sha256').update(JSON.stringify(id)).digest('hex').slice(0, 10);
  return formatDefaultId(node, `${readable}-${hash}`, port, protocol);
}
