/**
 * Serves configuration over plain HTTP for applications without a client library: `/config/APP-PROFILE.json` and the
 * Spring Cloud Config Server routes. Every request passes the RPC checks before it can share a result with other
 * requests.
 */
import { type Context, Hono } from 'hono';
import { RosterError, rosterError } from '../../../core/errors.ts';
import { LocalRpcClient } from '../../../lib/grpc/call/local-rpc-client.ts';
import type { Method } from '../../../lib/grpc/call/service.ts';
import { createBufferedBody } from '../http/buffered-body.ts';
import { CallAuthenticator } from '../kv/callers.ts';
import { badRequest, HttpError, toErrorResponse } from '../kv/errors.ts';
import { type KvCall, readConfigCredentials } from '../kv/kv-call.ts';
import type { RpcContext } from '../rpc/context.ts';
import { parseAddress } from './address.ts';
import { authorize } from './authorize.ts';
import type { Queues, Rendering } from './rendering.ts';
import { ENVIRONMENT_MEDIA_TYPE } from './response.ts';
import { ConfigurationSnapshots } from './snapshots.ts';
import { listPrefixes } from './sources.ts';
import { SlicedWorkQueue } from './work-queue.ts';

export interface ConfigAppOptions {
  readonly context: RpcContext;
  /** All RPC methods, wrapped in their guards. */
  readonly methods: readonly Method[];
  /** See --config-strict-labels. */
  readonly hasStrictLabels?: boolean | undefined;
}

const WAIT_SECONDS_MAX = 300;
/** Larger bodies are streamed from the shared buffer, which stays pinned until the client has read them. */
const DIRECT_BODY_BYTES_MAX = 64 * 1024;

interface RouteDeps {
  readonly context: RpcContext;
  readonly own: LocalRpcClient;
  readonly queues: Queues;
  readonly snapshots: ConfigurationSnapshots;
}

export function createConfigApp({ context, methods, hasStrictLabels = false }: ConfigAppOptions): Hono {
  const own = new LocalRpcClient(methods);
  const callers = new CallAuthenticator(own, () => context.machine.auth.enabled);
  const queues = { small: new SlicedWorkQueue(context), large: new SlicedWorkQueue(context) };
  const route = { context, own, queues, snapshots: new ConfigurationSnapshots(context, queues) };
  const app = new Hono();
  app.all('/config/*', async (c) => {
    try {
      const request = parseRequest(c, hasStrictLabels);
      return await callers.run(c, (call) => serve(route, call, request), readConfigCredentials(c));
    } catch (error) {
      if (error instanceof RosterError) return toErrorResponse(error, context.machine.store.compactRevision);
      throw error;
    }
  });
  return app;
}

type ConfigRequest = ReturnType<typeof parseRequest>;

function parseRequest(c: Context, requiresLabel: boolean) {
  if (c.req.method !== 'GET' && c.req.method !== 'HEAD') {
    throw new HttpError(`method ${c.req.method} is not supported`, {
      status: 405,
      code: 'BadMethod',
      hint: 'To change a key under /config/, use rosterctl put or PUT /kv//config/APP/NAME.',
      headers: { Allow: 'GET, HEAD' },
    });
  }
  const parsed = parseAddress(new URL(c.req.url).pathname, c.req.query('useDefaultLabel') !== undefined);
  const address = { ...parsed, isTyped: (c.req.query('typed') ?? 'false') !== 'false' };
  if (address.isTyped && (parsed.form.kind !== 'document' || parsed.form.format === 'properties')) {
    throw badRequest(
      'BadParameter',
      'parameter "typed" requires a .json or .yaml document',
      'Use /config/APP-PROFILE.json.',
    );
  }
  const wait = c.req.query('wait');
  if (wait !== undefined && !(/^[0-9]{1,3}$/.test(wait) && Number(wait) <= WAIT_SECONDS_MAX)) {
    const hint = `Use a number of seconds from 0 to ${WAIT_SECONDS_MAX}, together with an If-None-Match header.`;
    throw badRequest('BadParameter', `parameter "wait" has an invalid value: "${wait}"`, hint);
  }
  return {
    address,
    prefixes: listPrefixes(address),
    untilMs: performance.now() + Number(wait ?? 0) * 1000,
    isHead: c.req.method === 'HEAD',
    signal: c.req.raw.signal,
    noneMatch: c.req.header('if-none-match') ?? '',
    options: {
      acceptsEnvironment:
        address.form.kind === 'environment' && (c.req.header('accept') ?? '').includes(ENVIRONMENT_MEDIA_TYPE),
      resolvesPlaceholders: c.req.query('resolvePlaceholders') !== 'false',
      requiresLabel,
    },
  };
}

async function serve(route: RouteDeps, call: KvCall, request: ConfigRequest): Promise<Response> {
  const { address, options, prefixes, noneMatch, untilMs, signal } = request;
  await authorize(route.own, call, prefixes, false);
  const query = { user: call.admission?.user, address, options };
  const isAborted = () => signal.aborted || route.context.stopping?.aborted === true;
  for (;;) {
    if (signal.aborted) throw rosterError('Canceled');
    const response = await route.snapshots.join(query, async (snapshot) => {
      const known = snapshot.etag;
      const result =
        known !== undefined && matchesEtag(known, noneMatch)
          ? { etag: known }
          : await sendIfModified(route, call, request, snapshot.render());
      if (!('etag' in result)) return result;
      const watch = snapshot.watch!;
      const remainingMs = untilMs - performance.now();
      if (remainingMs > 0 && !isAborted()) {
        // A partitioned member sees no changes, so a quiet watch does not prove that nothing changed.
        const hasChanged = await whileValid(route, call, signal, (waitSignal) => watch.wait(remainingMs, waitSignal));
        if (!hasChanged && !isAborted()) await authorize(route.own, call, prefixes, false);
        if (!isAborted() && !snapshot.isCurrent) return undefined;
      }
      return new Response(null, { status: 304, headers: buildHeaders(result.etag, watch.revision) });
    });
    if (response !== undefined) return response;
  }
}

/** Passes `wait` a signal that also fires when the caller's token is revoked or expires. */
async function whileValid<T>(
  { context }: RouteDeps,
  { admission }: KvCall,
  signal: AbortSignal,
  wait: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  if (admission?.credential === undefined) return wait(signal);
  const ended = new AbortController();
  const end = (): void => ended.abort();
  signal.addEventListener('abort', end);
  const unsubscribe = context.security.credentials.onEnd(admission.credential.hash, end);
  try {
    return await wait(ended.signal);
  } finally {
    signal.removeEventListener('abort', end);
    unsubscribe();
  }
}

/** Kept as a separate function so that a request that goes on to long-poll holds no reference to the body. */
async function sendIfModified(
  { own, queues }: RouteDeps,
  call: KvCall,
  { prefixes, noneMatch, isHead, signal }: ConfigRequest,
  rendering: Rendering,
): Promise<Response | { etag: string }> {
  const release = rendering.retain(signal);
  let isStreamed = false;
  try {
    // Errors can reveal key names, so they are also deferred until after the permission check below.
    await Promise.allSettled([rendering.answer]);
    // The caller may have lost its permission while it waited. The queue also spreads the responses over time.
    await queues.small.call(() => authorize(own, call, prefixes, true), call);
    const { type, etag, body, revision } = await rendering.answer;
    if (signal.aborted) throw rosterError('Canceled');
    if (matchesEtag(etag, noneMatch)) return { etag };
    const headers = { ...buildHeaders(etag, revision), 'Content-Type': type, 'Content-Length': `${body.length}` };
    if (isHead) return new Response(null, { headers });
    isStreamed = body.length > DIRECT_BODY_BYTES_MAX;
    return new Response(isStreamed ? createBufferedBody(body, release) : (body as Uint8Array<ArrayBuffer>), {
      headers,
    });
  } finally {
    if (!isStreamed) release();
  }
}

/** Ignores the `W/` prefix, because proxies that compress responses weaken ETags. */
function matchesEtag(etag: string, noneMatch: string): boolean {
  const normalize = (tag: string) => tag.trim().replace(/^W\//, '');
  return noneMatch.split(',').some((tag) => normalize(tag) === normalize(etag));
}

function buildHeaders(etag: string, revision: number): Record<string, string> {
  return {
    ETag: etag,
    'X-Roster-Revision': `${revision}`,
    'Cache-Control': 'no-cache',
    // Prevents browsers from rendering a value as a page on this origin.
    'X-Content-Type-Options': 'nosniff',
    Vary: 'Accept',
  };
}
