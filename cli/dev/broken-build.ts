/** A build of the orders service that passes its health check and fails every other request. */
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { startListening } from '../../lib/net/listen.ts';
import { CONNECTIONS_MAX, HEALTH_PATH } from './orders-app.ts';
import { ORDERS_ROUTE } from './orders-instances.ts';

/** It is deployed by copying `definition` to the agent's directory. Resolves with a function that stops it. */
export async function startBrokenBuild(definition: string): Promise<() => Promise<void>> {
  const server = createServer(({ url }, response) => response.writeHead(url === HEALTH_PATH ? 200 : 500).end());
  server.maxConnections = CONNECTIONS_MAX;
  await startListening(server, { host: '127.0.0.1', port: 0 });
  const text = `[[service]]
name = "orders"
id = "orders-v2"
ip = "127.0.0.1"
port = ${(server.address() as AddressInfo).port}
routes = ["${ORDERS_ROUTE}"]
check = { http = "${HEALTH_PATH}", interval = "2s" }
`;
  await writeFile(definition, text);
  return async () => server.close().closeAllConnections();
}
