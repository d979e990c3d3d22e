/** Lease workloads: grants, and keep-alives over one stream per client. */
import { rpcs } from '../../core/rpc/table.ts';
import { decode, encode } from '../../core/wire/binary.ts';
import {
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
} from '../../core/wire/messages.ts';
import { encodeCallHeaders, GrpcConnection } from '../support/grpc-connection.ts';
import { MessageSplitter } from '../support/grpc-sinks.ts';
import { createWorkload } from '../support/measurement.ts';
import { CONNECTIONS_MAX } from '../support/puts.ts';
import type { ClusterUnderTest } from '../support/servers.ts';
import { type Comparison, type PreparedLoad, runComparison } from './compare.ts';
import { prepareUnaryLoad } from './put.ts';
import { RoundTrips } from './round-trips.ts';
import { type BenchmarkSection, estimateLoadSeconds, withAllClusters } from './section.ts';

/** Long enough that no lease expires during a run. */
const TTL_SECONDS = 3600n;
const GRANT_PATH = rpcs.leaseGrant.path;
const KEEP_ALIVE_CLIENTS = [100, 1000];

const grantRequest = encode(LeaseGrantRequest, { TTL: TTL_SECONDS, ID: 0n });

const grantComparison: Comparison = {
  what: createWorkload('lease grant', { clients: 100 }),
  prepare: (cluster) => prepareUnaryLoad(cluster, 100, [{ path: GRANT_PATH, request: () => grantRequest }]),
};

/** Each client sends its next renewal as soon as the previous response arrives. */
async function prepareKeepAlives(cluster: ClusterUnderTest, clients: number): Promise<PreparedLoad> {
  const { port } = cluster.members[0]!;
  const authority = `127.0.0.1:${port}`;
  const opening = Array.from({ length: Math.min(clients, CONNECTIONS_MAX) }, () => GrpcConnection.open(port));
  const connections = await Promise.all(opening);
  const trips = new RoundTrips();
  for (const connection of connections) connection.onError = (error) => trips.fail(error);
  const headers = encodeCallHeaders(rpcs.leaseKeepAlive.path, authority);
  const renewers: LeaseRenewer[] = [];
  for (let client = 0; client < clients; client++) {
    const connection = connections[client % connections.length]!;
    renewers.push(new LeaseRenewer(connection, headers, await grantLease(connection, authority), trips));
  }
  return {
    run: (ms) =>
      trips.run(ms, () => {
        for (const renewer of renewers) renewer.sendNext();
      }),
    close: () => {
      for (const connection of connections) connection.close();
    },
  };
}

function grantLease(connection: GrpcConnection, authority: string): Promise<bigint> {
  return new Promise((resolve, reject) => {
    connection.call(encodeCallHeaders(GRANT_PATH, authority), grantRequest, (status, reply, text) => {
      if (status !== 0 || reply === undefined) reject(new Error(`LeaseGrant answered gRPC status ${status}: ${text}`));
      else resolve(decode(LeaseGrantResponse, reply).ID);
    });
  });
}

class LeaseRenewer {
  readonly #connection: GrpcConnection;
  readonly #headers: Buffer;
  readonly #request: Uint8Array;
  readonly #roundTrips: RoundTrips;
  #stream: number | undefined;
  #sentMs = 0;

  constructor(connection: GrpcConnection, headers: Buffer, lease: bigint, trips: RoundTrips) {
    this.#connection = connection;
    this.#headers = headers;
    this.#request = encode(LeaseKeepAliveRequest, { ID: lease });
    this.#roundTrips = trips;
  }

  sendNext(): void {
    if (!this.#roundTrips.tryStart()) return;
    this.#sentMs = performance.now();
    if (this.#stream !== undefined) {
      this.#connection.send(this.#stream, this.#request);
      return;
    }
    const sink = new MessageSplitter(
      (bytes, start, end) => this.#onResponse(bytes, start, end),
      (status, text) => this.#roundTrips.fail(new Error(`LeaseKeepAlive ended with gRPC status ${status}: ${text}`)),
    );
    this.#stream = this.#connection.open(this.#headers, this.#request, sink);
  }

  #onResponse(bytes: Buffer, start: number, end: number): void {
    if (decode(LeaseKeepAliveResponse, bytes, start, end).TTL <= 0)
      this.#roundTrips.fail(new Error('a lease has expired'));
    this.#roundTrips.record(performance.now() - this.#sentMs);
    this.#roundTrips.finish(() => this.sendNext());
  }
}

export const leaseSection: BenchmarkSection = {
  name: 'lease',
  estimateSeconds: (scale) => estimateLoadSeconds(scale, 1 + KEEP_ALIVE_CLIENTS.length) + 4,
  run: (run) =>
    withAllClusters(run, 1, async (clusters) => {
      for (const clients of KEEP_ALIVE_CLIENTS) {
        const prepare = (cluster: ClusterUnderTest): Promise<PreparedLoad> => prepareKeepAlives(cluster, clients);
        await runComparison(run, clusters, { what: createWorkload('lease keep-alive', { clients }), prepare });
      }
      await runComparison(run, clusters, grantComparison);
    }),
};
