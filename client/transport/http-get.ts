/** A plain HTTP request to a member's client port, using the client's TLS settings. */
import { type IncomingMessage, request as plainRequest } from 'node:http';
import { request as secureRequest } from 'node:https';
import { parseEndpoint, toSocketAddress } from './address.ts';
import { buildTlsConnectOptions, type TlsOptions } from './tls.ts';

export interface TextResponse {
  readonly text: string;
  readonly headers: IncomingMessage['headers'];
}

/** Rejects with an Error that describes any response other than 200. `token` is sent only over TLS. */
export async function httpGet(
  endpoint: string,
  path: string,
  tls: TlsOptions | undefined,
  signal: AbortSignal,
  token?: string,
): Promise<TextResponse> {
  const address = parseEndpoint(endpoint, tls !== undefined);
  const target = toSocketAddress(address);
  const options = {
    path,
    signal,
    agent: false,
    headers: {
      host: address.path === undefined ? address.target : address.host,
      ...(address.secure && token !== undefined && { authorization: `Bearer ${token}` }),
    },
    ...('path' in target ? { socketPath: target.path } : target),
    ...(address.secure && buildTlsConnectOptions(address.host, tls ?? {})),
  };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    (address.secure ? secureRequest : plainRequest)(options, resolve).once('error', reject).end();
  });
  const text = Buffer.concat(await response.toArray()).toString();
  if (response.statusCode !== 200)
    throw new Error(`${endpoint}${path} returned HTTP ${response.statusCode}: ${text.slice(0, 200).trim()}`);
  return { text, headers: response.headers };
}
