/**
 * Adapts a plain HTTP request to an RPC context, with the caller's credentials and cancellation. Only extracts
 * credentials; the RPCs verify them.
 */
import type { Context } from 'hono';
import { type HttpEnvironment, readClientCommonName } from '../http/access-control.ts';
import { HttpCall } from '../http/http-call.ts';
import { parseBearer } from '../rpc/bearer.ts';

/** Credentials sent with a request. */
export type CallerCredentials =
  | { readonly kind: 'none' }
  | { readonly kind: 'token'; readonly token: string }
  | { readonly kind: 'password'; readonly name: string; readonly password: string };

export class KvCall extends HttpCall {
  readonly commonName: string | undefined;
  readonly #token: string | undefined;

  /**
   * `token` was either sent by the caller or obtained with its password. The client certificate is ignored for
   * cross-origin WebSockets.
   */
  constructor(c: Context, token: string | undefined) {
    super(c);
    this.#token = token;
    this.commonName = isCrossOriginWebSocket(c)
      ? undefined
      : readClientCommonName(c.env as HttpEnvironment | undefined);
  }

  override metadata(name: string): string | undefined {
    if (name === 'token') return undefined;
    return name === 'authorization' ? this.#token : super.metadata(name);
  }
}

/**
 * Extracts the request's credentials. Ignores a password on a cross-origin WebSocket, because the browser may have
 * added it automatically.
 */
export function readCredentials(c: Context): CallerCredentials {
  const header = c.req.header('authorization')?.trim();
  if (header === undefined || header === '') return { kind: 'none' };
  const basic = /^basic +([A-Za-z0-9+/=_-]*)$/i.exec(header);
  if (basic === null) return { kind: 'token', token: parseBearer(header) ?? header };
  if (isCrossOriginWebSocket(c)) return { kind: 'none' };
  const text = Buffer.from(basic[1]!, 'base64').toString('utf8');
  const colon = text.indexOf(':');
  if (colon < 0) return { kind: 'password', name: text, password: '' };
  return { kind: 'password', name: text.slice(0, colon), password: text.slice(colon + 1) };
}

/** Like {@link readCredentials}, but also accepts the header in which Spring Cloud Config clients send a token. */
export function readConfigCredentials(c: Context): CallerCredentials {
  const token = c.req.header('x-config-token');
  return token === undefined ? readCredentials(c) : { kind: 'token', token };
}

/**
 * Whether this is a WebSocket opened by a cross-origin page. Browsers allow that without a CORS check, and attach
 * stored passwords and certificates. Only a token in the subprotocol list comes from the page itself.
 */
function isCrossOriginWebSocket(c: Context): boolean {
  const { webSocket } = (c.env ?? {}) as { webSocket?: true };
  const origin = c.req.header('origin');
  if (webSocket !== true || origin === undefined) return false;
  return !URL.canParse(origin) || new URL(origin).host !== c.req.header('host');
}
