/**
 * Server for the multicore experiment: the production HTTP/2, gRPC and message code in front of a stub state machine
 * that only burns CPU time. Runs either on a single thread or with connections on worker threads, which forward each
 * event loop iteration's requests in one buffer.
 *
 * Runs as a separate process. It prints its ports on startup, responds to each line on stdin with the main thread's
 * busy time since the previous line, and exits when stdin closes.
 */
import { performance } from 'node:perf_hooks';
import { createInterface } from 'node:readline';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';
import { rpcs } from '../../core/rpc/table.ts';
import { decode, encode } from '../../core/wire/binary.ts';
import { PutRequest, PutResponse } from '../../core/wire/messages.ts';
import { unary } from '../../lib/grpc/call/service.ts';
import { createGrpcHandler } from '../../lib/grpc/server/server.ts';
import { createListener } from '../../server/transport/listen/http2-listener.ts';

const REQUEST_BYTES_MAX = 2 * 1024 * 1024;
const header = { cluster_id: 1n, member_id: 2n, revision: 3, raft_term: 4 };

type Put = (request: PutRequest, done: (response: PutResponse) => void) => void;

/** Starts a listener and returns its port. */
async function listen(put: Put): Promise<number> {
  const method = unary(rpcs.put, (_call, request, done) => put(request, done));
  const onBug = (error: unknown): never => {
    throw error;
  };
  const grpc = createGrpcHandler([method], { maxRequestBytes: REQUEST_BYTES_MAX, onBug });
  const listener = createListener({ http2: { onStream: grpc }, onHttp1: (socket) => socket.destroy() });
  return (await listener.listen(0, '127.0.0.1')).port;
}

/** Busy-waits to simulate the state machine's work for a put. */
function simulateWork(microseconds: number): void {
  const endMs = performance.now() + microseconds / 1000;
  while (microseconds > 0 && performance.now() < endMs) {}
}

/** Concatenates messages, each with a length prefix. */
function packMessages(messages: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(messages.reduce((sum, { length }) => sum + 4 + length, 0));
  const view = new DataView(bytes.buffer);
  let at = 0;
  for (const message of messages) {
    view.setUint32(at, message.length);
    bytes.set(message, at + 4);
    at += 4 + message.length;
  }
  return bytes;
}

function* unpackMessages(bytes: Uint8Array): Generator<Uint8Array> {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  for (let at = 0; at < bytes.length;) {
    const end = at + 4 + view.getUint32(at);
    yield bytes.subarray(at + 4, end);
    at = end;
  }
}

/**
 * Runs a worker thread with its own connections. Batches each event loop iteration's requests into one message to the
 * main thread.
 */
async function runConnectionWorker(): Promise<void> {
  const port = parentPort!;
  let requests: Uint8Array[] = [];
  /** Pending callbacks in request order. The main thread responds in the same order. */
  const waiting: ((response: PutResponse) => void)[] = [];
  const send = (): void => {
    const bytes = packMessages(requests);
    requests = [];
    port.postMessage(bytes, [bytes.buffer]);
  };
  port.on('message', (bytes: Uint8Array) => {
    let completed = 0;
    for (const response of unpackMessages(bytes)) waiting[completed++]!(decode(PutResponse, response));
    waiting.splice(0, completed);
  });
  const listenPort = await listen((request, done) => {
    waiting.push(done);
    // Encoded here for the log; the state machine needs it decoded.
    if (requests.push(encode(PutRequest, request)) === 1) setImmediate(send);
  });
  port.postMessage(listenPort);
}

async function startWorkers(count: number, microseconds: number): Promise<number[]> {
  return Promise.all(
    Array.from({ length: count }, () => {
      const worker = new Worker(new URL(import.meta.url), { workerData: 'connections' });
      return new Promise<number>((resolve) => {
        worker.once('message', (port: number) => {
          resolve(port);
          worker.on('message', (bytes: Uint8Array) => {
            const responses: Uint8Array[] = [];
            for (const request of unpackMessages(bytes)) {
              decode(PutRequest, request);
              simulateWork(microseconds);
              responses.push(encode(PutResponse, { header }));
            }
            const batch = packMessages(responses);
            worker.postMessage(batch, [batch.buffer]);
          });
        });
      });
    }),
  );
}

async function serve(workers: number, microseconds: number): Promise<void> {
  const putInline: Put = (_request, done) => {
    simulateWork(microseconds);
    done({ header, prev_kv: undefined });
  };
  const ports = workers === 0 ? [await listen(putInline)] : await startWorkers(workers, microseconds);
  console.log(JSON.stringify(ports));
  let previous = performance.eventLoopUtilization();
  const lines = createInterface({ input: process.stdin });
  lines.on('line', () => {
    console.log(performance.eventLoopUtilization(previous).active);
    previous = performance.eventLoopUtilization();
  });
  lines.on('close', () => process.exit(0));
}

if (isMainThread) await serve(Number(process.argv[2]), Number(process.argv[3]));
else if (workerData === 'connections') await runConnectionWorker();
