/** Connects a client to canned responses, without I/O or cryptography. */
import { AcmeClient, type AcmeClientOptions } from '../../../lib/acme/client.ts';
import type { RequestHeader } from '../../../lib/acme/jws.ts';
import type { Signer } from '../../../lib/acme/signer.ts';
import type { AcmeTransport, HttpRequest, HttpResponse } from '../../../lib/acme/transport.ts';

export const CA = 'https://ca.test';
export const DIRECTORY = {
  newNonce: `${CA}/nonce`,
  newAccount: `${CA}/new-account`,
  newOrder: `${CA}/new-order`,
  renewalInfo: `${CA}/renewal`,
};
export const ORDER = { status: 'pending', authorizations: [`${CA}/authz`], finalize: `${CA}/finalize` };

type Received = HttpRequest & Partial<RequestHeader> & { readonly payload?: string };
type Route = HttpResponse | (() => HttpResponse | Promise<HttpResponse>);

export function reply(body: unknown, headers: HttpResponse['headers'] = {}, status = 200): HttpResponse {
  return { status, headers, body: typeof body === 'string' ? body : JSON.stringify(body) };
}

export function problem(status: number, type: string, headers: HttpResponse['headers'] = {}): HttpResponse {
  return reply({ type: `urn:ietf:params:acme:error:${type}`, detail: 'details' }, headers, status);
}

export const CREATED = reply(ORDER, { location: `${CA}/order` }, 201);

/** Repeats the last response. */
export function inTurn(...responses: HttpResponse[]): Route {
  return () => (responses.length > 1 ? responses.shift()! : responses[0]!);
}

const signer: Signer = {
  signRequest: (header, payload) => Promise.resolve(JSON.stringify({ ...header, payload })),
  signBinding: (header) => Promise.resolve(header),
  createCsr: (host) => Promise.resolve(host),
  computeCertificateId: (pem) => pem || undefined,
};

export function script(changes: Record<string, Route> = {}, options: Partial<AcmeClientOptions> = {}) {
  const routes: Record<string, Route> = {
    '/directory': reply(DIRECTORY),
    '/nonce': reply(''),
    '/new-account': reply({ status: 'valid' }, { location: `${CA}/account` }),
    '/new-order': CREATED,
    ...changes,
  };
  const requests: Received[] = [];
  const transport: AcmeTransport = async (request) => {
    const nonce = `n${requests.push({ ...request, ...JSON.parse(request.body ?? '{}') })}`;
    const route = routes[request.url.slice(CA.length)] ?? problem(404, 'malformed');
    const response = await (typeof route === 'function' ? route() : route);
    return { ...response, headers: { 'replay-nonce': nonce, ...response.headers } };
  };
  const { signal } = new AbortController();
  const defaults = { directory: `${CA}/directory`, email: 'ops@example.com', accountKey: '', userAgent: 'a/1', signal };
  const client = new AcmeClient({ ...defaults, ...options }, { transport, signer });
  return { client, routes, requests, sentTo: (path: string) => requests.filter(({ url }) => url === CA + path) };
}
