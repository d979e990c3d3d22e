/**
 * Ends a stream as soon as its caller could no longer open it: when its credential is revoked or expires, or when auth
 * is disabled and it has no certificate.
 */
import { type RosterError, rosterError } from '../../../core/errors.ts';
import type { Responder, StreamHandler } from '../../../lib/grpc/call/service.ts';
import { type CallerCredential, toCallerError } from '../security/tokens.ts';
import type { RpcContext } from './context.ts';
import { StreamInterceptor } from './stream-interceptor.ts';

export class CallerStream extends StreamInterceptor {
  readonly #context: RpcContext;
  readonly #unsubscribers: (() => void)[] = [];
  #credential: CallerCredential | undefined;

  constructor(responder: Responder<object>, context: RpcContext) {
    super(responder);
    this.#context = context;
  }

  /** Must be called after {@link begin}, for a caller without a certificate. */
  requireAuth(): StreamHandler<object> {
    const { security, machine } = this.#context;
    const check = () => {
      if (!machine.auth.enabled) this.reject(rosterError('CertificateRequired'));
    };
    if (!this.closed) this.#unsubscribers.push(security.onChange(check));
    return this;
  }

  /** Called whenever the caller is identified by a credential, which is the same each time. */
  bind(credential: CallerCredential): void {
    if (this.#credential !== undefined || this.closed) return;
    this.#credential = credential;
    const end = (reason: RosterError) => this.reject(toCallerError(credential, reason));
    this.#unsubscribers.push(this.#context.security.credentials.onEnd(credential.hash, end));
  }

  override message(request: object): void {
    if (this.#credential !== undefined) this.#context.security.usage.recordUse(this.#credential.hash);
    super.message(request);
  }

  protected override onFinished(): void {
    for (const unsubscribe of this.#unsubscribers.splice(0)) unsubscribe();
  }
}
