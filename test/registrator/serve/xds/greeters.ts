/** Test gRPC services, and clients that discover them through xDS. */
import {
  credentials,
  makeGenericClientConstructor,
  Server,
  ServerCredentials,
  type ServiceDefinition,
} from '@grpc/grpc-js';
import { register } from '@grpc/grpc-js-xds';

const toBytes = (text: string): Buffer => Buffer.from(text);
const toText = (bytes: Buffer): string => bytes.toString();

/** Uses plain strings instead of protobuf messages, so no schema is needed. */
const GREETER = {
  greet: {
    path: '/test.Greeter/Greet',
    requestStream: false,
    responseStream: false,
    requestSerialize: toBytes,
    requestDeserialize: toText,
    responseSerialize: toBytes,
    responseDeserialize: toText,
  },
} satisfies ServiceDefinition;

export interface Greeter {
  readonly port: number;
  /** Holds all subsequent calls. For each call, the returned list receives a function that completes it. */
  pause(): (() => void)[];
  close(): void;
}

/** Starts a service on a free port on 127.0.0.1 that responds to every call with its name. */
export async function startGreeter(name: string): Promise<Greeter> {
  const server = new Server();
  let paused: (() => void)[] | undefined;
  server.addService(GREETER, {
    greet: (_call: unknown, done: (error: null, text: string) => void) => {
      if (paused === undefined) done(null, name);
      else paused.push(() => done(null, name));
    },
  });
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
      error === null ? resolve(bound) : reject(error),
    );
  });
  const pause = () => {
    paused = [];
    return paused;
  };
  return { port, pause, close: () => server.forceShutdown() };
}

export interface GreeterCaller {
  /** Resolves with the name of the instance that responded. */
  greet(): Promise<string>;
  /** Makes `calls` calls and counts them by instance. */
  countByInstance(calls: number): Promise<Record<string, number>>;
  close(): void;
}

export interface GreeterClientOptions {
  /** `host:port` of the agent's xDS server. */
  readonly server: string;
  readonly zone?: string;
  readonly deadlineMs?: number;
}

/** Builds the contents of an xDS bootstrap file. */
export function buildBootstrapConfig({ server, zone }: GreeterClientOptions): object {
  return {
    xds_servers: [{ server_uri: server, channel_creds: [{ type: 'insecure' }], server_features: ['xds_v3'] }],
    node: { id: 'test', locality: zone === undefined ? {} : { zone } },
  };
}

/** Starts an `@grpc/grpc-js-xds` client with the target `xds:///NAME`. */
export function startGreeterClient(name: string, options: GreeterClientOptions): GreeterCaller {
  register();
  const GreeterClient = makeGenericClientConstructor(GREETER, 'Greeter');
  const client = new GreeterClient(`xds:///${name}`, credentials.createInsecure(), {
    // An environment variable would be read only once and shared by all tests in this process.
    'grpc.TEST_ONLY_DO_NOT_USE_IN_PROD.xds_bootstrap_config': JSON.stringify(buildBootstrapConfig(options)),
  });
  const greet = (): Promise<string> =>
    new Promise((resolve, reject) => {
      const deadline = Date.now() + (options.deadlineMs ?? 30_000);
      client.greet!('hello', { deadline }, (error: Error | null, text: string) =>
        error === null ? resolve(text) : reject(error),
      );
    });
  return {
    greet,
    async countByInstance(calls) {
      const counts: Record<string, number> = {};
      for (let i = 0; i < calls; i++) {
        const name = await greet();
        counts[name] = (counts[name] ?? 0) + 1;
      }
      return counts;
    },
    close: () => client.close(),
  };
}
