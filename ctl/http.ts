/** Plain HTTP requests to an endpoint, for metrics, health and the time. */
import { type IncomingMessage, request as plainRequest } from 'node:http';
import { request as secureRequest } from 'node:https';
import { parseEndpoint, socketAddress } from '../client/address.ts';
import { connectionOptions } from '../client/tls.ts';
import type { Context } from './context.ts';

/** The body of a 200 response. Rejects with an Error that describes any other response. */
export async function getText(context: Context, endpoint: string, path: string): Promise<string> {
  return (await get(context, endpoint, path)).text;
}

/** The server's time (epoch, ms, in whole seconds); undefined if the response has none. */
export async function getDate(context: Context, endpoint: string, path: string): Promise<number | undefined> {
  const { date } = (await get(context, endpoint, path)).headers;
  const ms = Date.parse(date ?? '');
  return Number.isNaN(ms) ? undefined : ms;
}

async function get(
  context: Context,
  endpoint: string,
  path: string,
): Promise<{ text: string; headers: IncomingMessage['headers'] }> {
  const { tls, commandTimeoutMs } = context.globals;
  const address = parseEndpoint(endpoint, tls !== undefined);
  const where = socketAddress(address);
  const options = {
    path,
    signal: AbortSignal.any([context.io.signal, AbortSignal.timeout(commandTimeoutMs)]),
    agent: false,
    headers: { host: address.path === undefined ? address.target : address.host },
    ...('path' in where ? { socketPath: where.path } : where),
    ...(address.secure && connectionOptions(address.host, tls ?? {})),
  };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    (address.secure ? secureRequest : plainRequest)(options, resolve).once('error', reject).end();
  });
  const chunks: Buffer[] = [];
  for await (const chunk of response) chunks.push(chunk as Buffer);
  const text = Buffer.concat(chunks).toString();
  if (response.statusCode !== 200)
    throw new Error(`${endpoint}${path} returned HTTP ${response.statusCode}: ${text.slice(0, 200).trim()}`);
  return { text, headers: response.headers };
}
