/**
 * HTTP client for the peer URLs of a cluster that this member has not joined yet or cannot otherwise reach. Tries each
 * URL once and validates the responses.
 */
import { request as requestHttp } from 'node:http';
import { request as requestHttps } from 'node:https';
import { GrpcStatus, otherError, RosterError } from '../../../core/errors.ts';
import type { Member } from '../../../core/wire/messages.ts';
import { resolveRequestTarget } from '../../config/socket-address.ts';
import { dialOptions, type Tls } from '../../transport/tls/tls.ts';
import { CLUSTER_ID_HEADER, parseHexId } from './handshake.ts';
import { PEER_DEFAULTS } from './limits.ts';
import type { KeysHash, MemberStatus } from './peer-app.ts';
import type { MemberVersion } from './peer-schemas.ts';

export interface PeerRequestOptions {
  readonly tls?: Tls | undefined;
  /** Per-URL timeout, from connecting to the end of the response. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
  readonly headers?: Readonly<Record<string, string>>;
}

/** The cluster membership as reported by one member. */
export interface ClusterMembers {
  readonly clusterId: bigint;
  readonly members: Member[];
}

/**
 * Fetches the members from the first peer URL that responds. If none does, rejects with an UNAVAILABLE RosterError that
 * lists every failure.
 */
export async function fetchMembers(urls: readonly string[], options: PeerRequestOptions): Promise<ClusterMembers> {
  const { membersSchema } = await loadSchemas();
  return fetchFromAny(urls, '/members', options, ({ body, clusterId }) => {
    const id = parseHexId(clusterId);
    if (id === undefined) throw new Error(`response is missing the ${CLUSTER_ID_HEADER} header`);
    // JSON.parse would round the ids. The pattern cannot match inside a string, where quotes are escaped.
    const members = membersSchema.parse(JSON.parse(body.replace(/"id"\s*:\s*(\d+)/g, '"id":"$1"')));
    return {
      clusterId: id,
      members: members.map((member) => ({
        ID: member.id,
        name: member.name,
        peerURLs: member.peerURLs,
        clientURLs: member.clientURLs ?? [],
        isLearner: member.isLearner,
      })),
    };
  });
}

/**
 * Fetches the versions from the first peer URL that responds. If none does, rejects with an UNAVAILABLE RosterError
 * that lists every failure.
 */
export async function fetchVersion(urls: readonly string[], options: PeerRequestOptions): Promise<MemberVersion> {
  const { versionSchema } = await loadSchemas();
  return fetchFromAny(urls, '/version', options, ({ body }) => versionSchema.parse(JSON.parse(body)));
}

/**
 * Whether a member at one of the peer URLs reports itself healthy, meaning that its cluster has a leader and quorum.
 */
export async function isHealthy(urls: readonly string[], options: PeerRequestOptions): Promise<boolean> {
  try {
    return await fetchFromAny(urls, '/health', options, ({ body }) => {
      return (JSON.parse(body) as { health?: unknown } | null)?.health === 'true';
    });
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    return false;
  }
}

/**
 * Fetches the key hash at `revision` from the first peer URL that responds. Rejects with an UNAVAILABLE RosterError if
 * none does.
 */
export async function fetchHash(
  urls: readonly string[],
  revision: number,
  options: PeerRequestOptions,
): Promise<KeysHash> {
  const { hashSchema } = await loadSchemas();
  const path = `/members/hashkv?revision=${revision}`;
  return fetchFromAny(urls, path, options, ({ body }) => hashSchema.parse(JSON.parse(body)));
}

/** Fetches the status from the first peer URL that responds. Rejects with an UNAVAILABLE RosterError if none does. */
export async function fetchStatus(urls: readonly string[], options: PeerRequestOptions): Promise<MemberStatus> {
  const { statusSchema } = await loadSchemas();
  return fetchFromAny(urls, '/members/status', options, ({ body }) => statusSchema.parse(JSON.parse(body)));
}

/** Resolves with the ID of the member at the first peer URL that confirms the token in `options.headers`. */
export function fetchConfirmation(urls: readonly string[], options: PeerRequestOptions): Promise<bigint | undefined> {
  return fetchFromAny(urls, '/members/confirm', options, ({ body }) => parseHexId(body.trim()));
}

/** Loaded on demand, so that a single-member cluster starts without loading the schema library. */
const loadSchemas = () => import('./peer-schemas.ts');

interface PeerResponse {
  readonly body: string;
  readonly clusterId: string | string[] | undefined;
}

async function fetchFromAny<T>(
  urls: readonly string[],
  path: string,
  options: PeerRequestOptions,
  parse: (response: PeerResponse) => T,
): Promise<T> {
  const reasons: string[] = [];
  for (const url of urls) {
    try {
      return parse(await sendRequest(resolveRequestTarget(url, path), options));
    } catch (error) {
      options.signal?.throwIfAborted();
      const { name, message } = error as Error;
      const isMalformed = name === 'ZodError' || name === 'SyntaxError';
      reasons.push(`${url}: ${isMalformed ? 'not a valid peer response' : message}`);
    }
  }
  throw otherError(GrpcStatus.UNAVAILABLE, `no member responded: ${reasons.join('; ') || 'no peer URLs given'}`);
}

function sendRequest(
  { url, socketPath }: ReturnType<typeof resolveRequestTarget>,
  options: PeerRequestOptions,
): Promise<PeerResponse> {
  const { tls, timeoutMs, signal, headers } = options;
  const secure = url.protocol === 'https:';
  const timeout = AbortSignal.timeout(timeoutMs);
  return new Promise((resolve, reject) => {
    const fail = (error: Error): void => {
      reject(timeout.aborted ? new Error(`no response within ${timeoutMs} ms`) : error);
    };
    const request = (secure ? requestHttps : requestHttp)(url, {
      // Use a new connection for each request, without keep-alive.
      agent: false,
      socketPath,
      headers,
      signal: signal === undefined ? timeout : AbortSignal.any([timeout, signal]),
      ...(secure ? dialOptions(tls) : {}),
    });
    request.on('error', fail);
    request.on('response', (response) => {
      const chunks: Buffer[] = [];
      let bytes = 0;
      response.on('error', fail);
      response.on('data', (chunk: Buffer) => {
        bytes += chunk.length;
        if (bytes > PEER_DEFAULTS.answerBytesMax) {
          fail(new Error(`response exceeds ${PEER_DEFAULTS.answerBytesMax} bytes`));
          request.destroy();
        } else chunks.push(chunk);
      });
      response.on('end', () => {
        const body = Buffer.concat(chunks).toString();
        if (response.statusCode === 200) resolve({ body, clusterId: response.headers[CLUSTER_ID_HEADER] });
        else fail(new Error(`status ${response.statusCode}: ${body.slice(0, PEER_DEFAULTS.refusalBytesMax).trim()}`));
      });
    });
    request.end();
  });
}
