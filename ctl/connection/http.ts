/** Plain HTTP requests to an endpoint for metrics, health and server time. */
import { httpGet, type TextResponse } from '../../client/transport/http-get.ts';
import type { Context } from '../context/context.ts';

/** Returns the body of a 200 response. Rejects with a descriptive Error for any other response. */
export async function fetchText(context: Context, endpoint: string, path: string): Promise<string> {
  return (await get(context, endpoint, path)).text;
}

/**
 * Returns the server time in epoch milliseconds (one-second resolution), or undefined if the response has no valid Date
 * header.
 */
export async function fetchServerTime(context: Context, endpoint: string, path: string): Promise<number | undefined> {
  const { date } = (await get(context, endpoint, path)).headers;
  const ms = Date.parse(date ?? '');
  return Number.isNaN(ms) ? undefined : ms;
}

/** Without a client certificate, a member with --client-cert-optional requires a token. */
function get({ client, globals, io }: Context, endpoint: string, path: string): Promise<TextResponse> {
  return httpGet(
    endpoint,
    path,
    globals.tls,
    AbortSignal.any([io.signal, AbortSignal.timeout(globals.commandTimeoutMs)]),
    globals.tls?.cert === undefined ? client.token : undefined,
  );
}
