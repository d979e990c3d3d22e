/**
 * xDS v3 server. Lets gRPC clients in any language discover service instances through the target `xds:///NAME`. Serves
 * the listeners, clusters and endpoints that clients request by name.
 */
import { createServer, type Server, type Socket } from 'node:net';
import { createServer as createSecureServer } from 'node:tls';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import { PUBLIC_ACCESS } from '../../../core/rpc/access.ts';
import { rpc } from '../../../core/rpc/rpc.ts';
import { AssertionError } from '../../../core/util/assert.ts';
import { stream } from '../../../lib/grpc/call/service.ts';
import { Http2Connection, type Http2Options } from '../../../lib/grpc/http2/connection.ts';
import { createGrpcHandler } from '../../../lib/grpc/server/server.ts';
import { shareConnectionBudget } from '../../../lib/host/descriptor-limit.ts';
import { readTls, type TlsFiles, watchTlsFiles } from '../../../lib/http/certificate.ts';
import { type Logger, toErrorMessage } from '../../../lib/log/log.ts';
import { startListening } from '../../../lib/net/listen.ts';
import type { ServiceLookup } from '../../catalog/service-lookup.ts';
import { Assignments } from './assignments.ts';
import { ClientStream } from './client-stream.ts';
import { DiscoveryRequest, DiscoveryResponse } from './messages.ts';
import { XdsUsage } from './usage.ts';

/** Maximum request size. A request names up to 1,000 services. */
export const REQUEST_BYTES_MAX = 256 * 1024;
/** Maximum number of streams across all clients. */
export const STREAMS_MAX = 10_000;
/** grpc-go opens a separate connection, with a single stream, for each service that it calls. */
const CONNECTIONS_MAX = STREAMS_MAX;
const HANDSHAKE_TIMEOUT_MS = 10_000;
/** Detects clients whose host has disappeared, so that their connections do not linger for hours. */
const KEEPALIVE_MS = 60_000;

const RPC = rpc(
  '/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources',
  DiscoveryRequest,
  DiscoveryResponse,
  { access: PUBLIC_ACCESS, streaming: 'both' },
);

export interface XdsOptions {
  readonly catalog: ServiceLookup;
  readonly log: Logger;
  /** Serve over TLS, with this certificate. */
  readonly tls?: TlsFiles | undefined;
  readonly usage?: XdsUsage | undefined;
}

export interface XdsServer {
  readonly port: number;
  close(): Promise<void>;
}

/** Rejects if the server cannot listen on the address, or cannot use the certificate. */
export async function serveXds(
  { host, port }: { host: string; port: number },
  { catalog, log, tls, usage = new XdsUsage() }: XdsOptions,
): Promise<XdsServer> {
  const assignments = new Assignments(catalog);
  const method = stream(RPC, (call, responder) => {
    if (usage.clients >= STREAMS_MAX) {
      responder.end(
        otherError(GrpcStatus.RESOURCE_EXHAUSTED, `this agent has reached the limit of ${STREAMS_MAX} xDS clients`),
      );
      return { message() {}, halfClose() {}, cancel() {} };
    }
    const version = () => String(catalog.revision);
    return new ClientStream(responder, { remote: call.remote, assignments, usage, version, log });
  });
  const onStream = createGrpcHandler([method], {
    maxRequestBytes: REQUEST_BYTES_MAX,
    onBug(error) {
      if (error instanceof AssertionError) throw error;
      log.error({ reason: toErrorMessage(error) }, 'unexpected xDS server error');
    },
  });
  const http2: Http2Options = { onStream, maxConcurrentStreams: STREAMS_MAX, keepaliveTimeMs: KEEPALIVE_MS };
  const accept = (socket: Socket): void => {
    new Http2Connection(socket, http2);
  };
  const server = tls === undefined ? createServer({ noDelay: true }, accept) : createTlsServer(accept, tls, log);
  server.maxConnections = CONNECTIONS_MAX;
  shareConnectionBudget(server);
  // Track raw sockets so that `close` also destroys those that are still in the TLS handshake.
  const sockets = new Set<Socket>();
  server.on('connection', (socket: Socket) => {
    sockets.add(socket);
    socket.on('close', () => sockets.delete(socket));
  });
  const boundPort = await startListening(server, { host, port, backlog: CONNECTIONS_MAX });
  return {
    port: boundPort,
    async close() {
      const closed = new Promise((resolve) => server.close(resolve));
      for (const socket of sockets) socket.destroy();
      await closed;
      assignments.close();
    },
  };
}

function createTlsServer(accept: (socket: Socket) => void, files: TlsFiles, log: Logger): Server {
  const server = createSecureServer(
    {
      ...readTls(files),
      requestCert: files.clientCa !== undefined,
      ALPNProtocols: ['h2'],
      handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
    },
    accept,
  );
  watchTlsFiles(server, files, log);
  return server;
}
