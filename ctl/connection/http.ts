/** Plain HTTP requests to an endpoint, for metrics, health and the time. */
import { type HttpResponse, httpGet } from '../../client/transport/http-get.ts';
import type { Context } from '../context/context.ts';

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

function get({ globals, io }: Context, endpoint: string, path: string): Promise<HttpResponse> {
  return httpGet(
    endpoint,
    path,
    globals.tls,
    AbortSignal.any([io.signal, AbortSignal.timeout(globals.commandTimeoutMs)]),
  );
}
