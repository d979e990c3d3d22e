/** Carries the issuers' requests to the CA, and injects the CA's faults. */
import type { Signer } from '../../../../lib/acme/signer.ts';
import type { AcmeTransport, HttpResponse } from '../../../../lib/acme/transport.ts';
import { currentProcess } from '../../outages/platform/scheduler.ts';
import { type Authority, type Message, problem, reply } from './authority.ts';
import { readSerial } from './certificates.ts';
import type { Context, Request, Term } from './context.ts';
import { DAY_MS, now, SECOND_MS } from './time.ts';

export const SIGNER: Signer = {
  signRequest: (header, payload) =>
    Promise.resolve(`{"payload":${payload || 'null'},${JSON.stringify(header).slice(1)}`),
  signBinding: (header) => Promise.resolve(header),
  createCsr: (_host, key) => Promise.resolve(key),
  computeCertificateId: (pem) => String(readSerial(pem)),
};

export interface Outage {
  /** `proxy` is a 503 from a load balancer in front of the CA, which sends no Date header. */
  readonly kind: 'refused' | 'silent' | 'maintenance' | 'proxy';
  readonly endMs: number;
}

export type RequestFault = 'serverError' | 'lostResponse' | 'badNonce' | 'rateLimit';

export class Gateway {
  outage: Outage | undefined;
  /** The probability of each fault. */
  readonly rates: Record<RequestFault, number> = { serverError: 0, lostResponse: 0, badNonce: 0, rateLimit: 0 };
  readonly #context: Context;

  constructor(context: Context) {
    this.#context = context;
  }

  connect(authority: Authority, term: Term): AcmeTransport {
    const context = this.#context;
    const caller = currentProcess();
    return ({ url, body = '{}' }) =>
      new Promise((resolve, reject) => {
        const message: Message = JSON.parse(body);
        const [resource = '', segment] = url.split('/').slice(3);
        const id = Number(segment);
        const host = message.payload?.identifiers?.[0]?.value ?? authority.findHost(resource, id);
        const request = { term, url, resource, host };
        const deliver = (response: HttpResponse): void => {
          const delayMs = Number(response.headers['retry-after']) * SECOND_MS;
          // The client reads a failed authorization only to explain the failure, and ignores any error in that.
          if (delayMs > 0 && !authority.hasFailed(id)) context.report('retryAfter', request, response.status, delayMs);
          resolve(response);
        };
        context.report('request', request);
        context.schedule(context.between(10, 100), () => {
          const response = this.#respond(authority, request, id, message);
          if (resource !== 'renewal-info' && resource !== 'new-nonce')
            context.note(term.node, `${resource} ${host ?? ''}: ${summarize(response)}`);
          if (response === undefined) return;
          caller.schedule(context.between(10, 100), () =>
            response instanceof Error ? reject(response) : deliver(response),
          );
        });
      });
  }

  /** Returns undefined if the client is left to time out. */
  #respond(authority: Authority, request: Request, id: number, message: Message): HttpResponse | Error | undefined {
    const context = this.#context;
    const strikes = (fault: RequestFault): boolean => context.chance(this.rates[fault]);
    const stamp = (response: HttpResponse): HttpResponse => {
      const nonce = request.resource === 'renewal-info' ? undefined : authority.createNonce();
      return {
        ...response,
        headers: { ...response.headers, date: new Date(now()).toUTCString(), 'replay-nonce': nonce },
      };
    };
    const fail = <T>(response: T): T => {
      context.events.emit('requestFault', request);
      return response;
    };
    if (this.outage !== undefined && now() < this.outage.endMs) {
      const { kind, endMs } = this.outage;
      if (kind === 'refused' || kind === 'silent') return fail(kind === 'refused' ? new Error(kind) : undefined);
      const response = problem(503, 'serverInternal', endMs - now());
      return fail(kind === 'proxy' ? response : stamp(response));
    }
    if (message.nonce !== undefined && strikes('badNonce')) return stamp(problem(400, 'badNonce'));
    if (request.host !== undefined && strikes('rateLimit')) {
      const delayMs = context.between(5 * SECOND_MS, Math.min(context.profile.lifetimeMs / 8, DAY_MS));
      context.disturb(delayMs);
      return fail(stamp(problem(429, 'rateLimited', delayMs)));
    }
    const createError = (): HttpResponse => stamp(context.pick([problem(500, 'serverInternal'), reply('', {}, 502)]));
    if (strikes('serverError')) return fail(createError());
    const response = authority.handle(request, id, message);
    return strikes('lostResponse')
      ? fail(context.pick([new Error('reset'), undefined, createError()]))
      : stamp(response);
  }
}

function summarize(response: HttpResponse | Error | undefined): string {
  if (response === undefined || response instanceof Error) return response?.message ?? 'no response';
  const [, detail = ''] = /"(?:status":"|type":"urn:ietf:params:acme:error:)(\w+)/.exec(response.body) ?? [];
  return `${response.status} ${detail} ${response.headers['retry-after'] ?? ''}`;
}
