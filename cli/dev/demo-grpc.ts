/** A demo gRPC service with two instances, and a client that discovers them as `xds:///greeter`. */
import { writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { createServer } from 'node:net';
import { join } from 'node:path';
import type { Client } from '../../client/etcd/client.ts';
import { PUBLIC_ACCESS } from '../../core/rpc/access.ts';
import { rpc } from '../../core/rpc/rpc.ts';
import { message, string } from '../../core/wire/schema.ts';
import { unary } from '../../lib/grpc/call/service.ts';
import { Http2Connection } from '../../lib/grpc/http2/connection.ts';
import { createGrpcHandler } from '../../lib/grpc/server/server.ts';
import { silentLogger } from '../../lib/log/log.ts';
import { startListening } from '../../lib/net/listen.ts';
import { Catalog } from '../../registrator/catalog/catalog.ts';
import { serveXds } from '../../registrator/serve/xds/server.ts';
import { isStandaloneBinary } from '../../server/config/package-files.ts';
import type { Workspace } from './workspace.ts';

/** The key prefix of the `json` layout. */
const CATALOG_PREFIX = '/catalog/';
const CONNECTIONS_MAX = 100;

const SCHEMA = `syntax = "proto3";
package demo;
service Greeter { rpc Greet(Text) returns (Text); }
message Text { string text = 1; }
`;
const Text = message('demo.Text', { text: string(1) });
const GREET_RPC = rpc('/demo.Greeter/Greet', Text, Text, { access: PUBLIC_ACCESS });

export interface DemoGrpc {
  /** The path of a script that calls the service. */
  readonly scriptPath: string;
  readonly close: () => Promise<void>;
}

/** Returns undefined if the gRPC packages are missing, as they are in a packaged install. */
export async function startDemoGrpc(client: Client, { folder, servicesDir }: Workspace): Promise<DemoGrpc | undefined> {
  const packages = resolveGrpcPackage();
  if (packages === undefined) return undefined;
  const greeters = await Promise.all(['greeter-1', 'greeter-2'].map(startGreeter));
  const definitions = greeters.map(
    ({ name, port }) =>
      `[[service]]\nname = "greeter"\nid = "${name}"\nip = "127.0.0.1"\nport = ${port}\ncheck = { tcp = true }\n`,
  );
  await writeFile(join(servicesDir, 'grpc.toml'), definitions.join('\n'));
  const catalog = new Catalog(client, CATALOG_PREFIX, silentLogger);
  catalog.start();
  const xds = await serveXds({ host: '127.0.0.1', port: 0 }, { catalog, log: silentLogger });
  const bootstrap = {
    xds_servers: [{ server_uri: `127.0.0.1:${xds.port}`, channel_creds: [{ type: 'insecure' }] }],
    node: { id: 'demo', locality: {} },
  };
  await writeFile(join(folder, 'xds.json'), `${JSON.stringify(bootstrap, null, 2)}\n`);
  await writeFile(join(folder, 'greeter.proto'), SCHEMA);
  const script = join(folder, 'greet.mjs');
  await writeFile(script, formatClientScript(folder, packages));
  return {
    scriptPath: script,
    async close() {
      await xds.close();
      await catalog.close();
      for (const { close } of greeters) close();
    },
  };
}

/** Returns a file path from which the gRPC packages can be resolved. */
function resolveGrpcPackage(): string | undefined {
  if (isStandaloneBinary()) return undefined;
  try {
    return createRequire(import.meta.url).resolve('@grpc/grpc-js-xds');
  } catch {
    return undefined;
  }
}

async function startGreeter(name: string): Promise<{ name: string; port: number; close: () => void }> {
  const method = unary(GREET_RPC, (_call, { text }, done) => done({ text: `hello ${text}, this is ${name}` }));
  const onStream = createGrpcHandler([method], {
    maxRequestBytes: 64 * 1024,
    onBug(error) {
      throw error;
    },
  });
  const connections = new Set<Http2Connection>();
  const server = createServer({ noDelay: true }, (socket) => {
    const connection = new Http2Connection(socket, { onStream });
    connections.add(connection);
    connection.onClose = () => connections.delete(connection);
  });
  server.maxConnections = CONNECTIONS_MAX;
  const port = await startListening(server, { host: '127.0.0.1', port: 0 });
  const close = (): void => {
    server.close();
    for (const connection of connections) connection.destroy();
  };
  return { name, port, close };
}

/** Returns the client script's source. Users may read it and use it as a starting point. */
function formatClientScript(directory: string, packages: string): string {
  return `// Calls the greeter service. gRPC discovers its instances through the xDS server in xds.json.
import { createRequire } from 'node:module';
import { setTimeout } from 'node:timers/promises';

const require = createRequire(${JSON.stringify(packages)});
const { credentials, loadPackageDefinition } = require('@grpc/grpc-js');
const { register } = require('@grpc/grpc-js-xds');
const { loadSync } = require('@grpc/proto-loader');

process.env.GRPC_XDS_BOOTSTRAP = ${JSON.stringify(join(directory, 'xds.json'))};
register();
const { demo } = loadPackageDefinition(loadSync(${JSON.stringify(join(directory, 'greeter.proto'))}));
const client = new demo.Greeter('xds:///greeter', credentials.createInsecure());
for (let i = 0; i < 6; i++) {
  await new Promise((done) => {
    client.greet({ text: 'world' }, (error, reply) => done(console.log(error?.message ?? reply.text)));
  });
  await setTimeout(100);
}
client.close();
`;
}
