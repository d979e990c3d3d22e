/**
 * The HTTP endpoints on a member's peer URLs. The member list, version and health are public, as in etcd, because a new
 * member needs them before it has an identity.
 */
import type { IncomingHttpHeaders } from 'node:http';
import { Hono, type MiddlewareHandler } from 'hono';
import { RosterError } from '../../../core/errors.ts';
import type { RejectedHost } from '../../../core/wire/credentials.ts';
import type { Member } from '../../../core/wire/messages.ts';
import type { Identity } from '../../config/identity.ts';
import type { Versions } from '../../config/version.ts';
import { type Admitted, CLUSTER_ID_HEADER, formatHexId, LANE_PATHS } from './handshake.ts';

export interface PeerHandlers {
  /** See admission.ts. */
  readonly admission: {
    admit(headers: IncomingHttpHeaders): Promise<Admitted | undefined>;
    confirms(headers: IncomingHttpHeaders): boolean;
  };
  /** The cluster members as known to this member. */
  readonly members: () => readonly Member[];
  readonly version: () => Versions;
  /** Resolves to '' if healthy, otherwise to the reason as worded by etcd's /health. */
  readonly health: () => Promise<string>;
  /** The hash of the keys at a revision; rejects with a RosterError if it is not available. */
  readonly hashKv?: (revision: number) => Promise<KeysHash>;
  readonly status?: () => MemberStatus;
}

/** A member's status, as reported to another member's console. */
export interface MemberStatus {
  readonly appliedIndex: number;
  /** Store size in bytes. */
  readonly bytes: number;
  /** 99th percentile latency of recent log writes, in milliseconds, or null if there were none. */
  readonly diskMs: number | null;
  readonly upSeconds: number;
  readonly release: string;
  readonly commit: string;
  readonly rejectedHosts: readonly Omit<RejectedHost, 'remote'>[];
}

export interface KeysHash {
  readonly hash: number;
  /** The revision at which the keys were hashed, and the last compaction before that. */
  readonly revision: number;
  readonly compactRevision: number;
  /** The store's revision at the time. */
  readonly currentRevision: number;
}

/** `onBug` is called if a request fails unexpectedly. */
export function createPeerApp(identity: Identity, handlers: PeerHandlers, onBug: (error: Error) => void): Hono {
  const app = new Hono();
  app.onError((error, c) => {
    onBug(error);
    return c.text('internal error\n', 500);
  });
  app.get('/version', (c) => c.json(handlers.version()));
  app.get('/members', (c) =>
    c.text(serializeMembers(handlers.members()), 200, {
      'Content-Type': 'application/json',
      [CLUSTER_ID_HEADER]: formatHexId(identity.clusterId),
    }),
  );
  app.get('/health', async (c) => {
    const reason = await handlers.health();
    return c.json({ health: String(reason === ''), reason }, reason === '' ? 200 : 503);
  });
  app.get('/members/confirm', (c) =>
    handlers.admission.confirms(c.req.header())
      ? c.text(`${formatHexId(identity.memberId)}\n`)
      : c.text('this member did not send that token\n', 403),
  );
  const membersOnly: MiddlewareHandler = async (c, next) =>
    (await handlers.admission.admit(c.req.header())) ? next() : c.text('only members may use this path\n', 403);
  app.get('/members/hashkv', membersOnly, async (c) => {
    const revision = Number(c.req.query('revision') ?? '0');
    if (handlers.hashKv === undefined || !Number.isSafeInteger(revision)) return c.text('Not Found\n', 404);
    try {
      return c.json(await handlers.hashKv(revision));
    } catch (error) {
      if (error instanceof RosterError) return c.text(`${error.message}\n`, 503);
      throw error;
    }
  });
  app.get('/members/status', membersOnly, (c) =>
    handlers.status === undefined ? c.text('Not Found\n', 404) : c.json(handlers.status()),
  );
  for (const path of ['/version', '/members', '/health', '/members/confirm', '/members/hashkv', '/members/status']) {
    app.all(path, (c) => c.text('Method Not Allowed\n', 405, { Allow: 'GET' }));
  }
  for (const path of Object.values(LANE_PATHS)) {
    app.all(path, (c) => c.text('this path accepts only WebSocket connections\n', 426, { Upgrade: 'websocket' }));
  }
  return app;
}

/** Serializes members in etcd's JSON format, where IDs are 64-bit numbers that JSON.stringify cannot represent. */
export function serializeMembers(members: readonly Member[]): string {
  const objects = members.map(({ ID, name, peerURLs, clientURLs, isLearner }) => {
    const rest = {
      peerURLs,
      ...(isLearner ? { isLearner } : {}),
      ...(name === '' ? {} : { name }),
      ...(clientURLs.length === 0 ? {} : { clientURLs }),
    };
    return `{"id":${ID},${JSON.stringify(rest).slice(1)}`;
  });
  return `[${objects.join(',')}]\n`;
}
