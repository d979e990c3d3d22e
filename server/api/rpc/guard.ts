/**
 * Checks that apply to every RPC:
 * - a learner serves only a few RPCs
 * - a call that requires a leader (metadata `hasleader: true`) fails while there is no leader
 * - open streams that require a leader are closed if the cluster stays leaderless
 * - the `client-api-version` metadata must be valid UTF-8
 * - while auth is enabled, the caller must have the permissions that the RPC declares (core/rpc/access.ts)
 * - a caller without a certificate (--client-cert-optional) must be authenticated before any handler sees its request
 */
import { RosterError, rosterError } from '../../../core/errors.ts';
import type { Access } from '../../../core/rpc/access.ts';
import { assert } from '../../../core/util/assert.ts';
import { fromByteString, utf8ToText } from '../../../core/util/bytes.ts';
import type { RangeRequest } from '../../../core/wire/messages.ts';
import type {
  Admission,
  CallContext,
  CheckCallback,
  Method,
  Responder,
  StreamHandler,
  StreamMethod,
  UnaryCallback,
  UnaryMethod,
} from '../../../lib/grpc/call/service.ts';
import { CallAdmission, readToken } from './admission.ts';
import { CallerStream } from './caller-stream.ts';
import { CheckedStream } from './checked-stream.ts';
import type { RpcContext } from './context.ts';
import { StreamInterceptor } from './stream-interceptor.ts';

/**
 * Number of leaderless election timeouts after which streams that require a leader are closed (etcd: maxNoLeaderCnt).
 */
export const LEADERLESS_ELECTIONS_MAX = 3;
/** etcd's default election timeout, used if {@link RpcLimits} does not set one. */
const DEFAULT_ELECTION_MS = 1000;

/** Metadata key that identifies the client; etcd clients send their version. Any value is accepted and counted. */
export const CLIENT_API_VERSION_KEY = 'client-api-version';

export function withGuards(context: RpcContext, methods: readonly Method[]): Method[] {
  const guard = new Guard(context);
  return methods.map((method) => (method.kind === 'unary' ? guard.unary(method) : guard.wrapStream(method)));
}

class Guard {
  readonly #context: RpcContext;
  readonly #leaderMonitor: LeaderMonitor;

  constructor(context: RpcContext) {
    this.#context = context;
    this.#leaderMonitor = new LeaderMonitor(context);
  }

  unary(method: UnaryMethod): UnaryMethod {
    const { access, learner } = method;
    return {
      ...method,
      handle: (call, request, done) => {
        const forLearner =
          learner === 'always' || (learner === 'serializable' && (request as RangeRequest).serializable);
        const rejection = this.#checkPreconditions(call, access, forLearner);
        if (rejection !== undefined) done(rejection);
        else if (isUnchecked(call, access) || !this.#context.machine.auth.enabled) method.handle(call, request, done);
        else {
          const admission = new CallAdmission(this.#context, call, access);
          call.admission = admission;
          if (call.lacksCertificate !== true) this.#admit(method, call, admission, request, done);
          else
            admission.authenticate((denial) =>
              denial === undefined ? this.#admit(method, call, admission, request, done) : done(denial),
            );
        }
      },
    };
  }

  /** Called only while auth is enabled. */
  #admit(
    method: UnaryMethod,
    call: CallContext,
    admission: Admission,
    request: object,
    done: UnaryCallback<object>,
  ): void {
    const { access } = method;
    const respond: UnaryCallback<object> = (result) => {
      if (result instanceof RosterError) return done(result);
      assert(admission.decided, `${method.path} replied without an authorization check`);
      admission.checkResponse(result, (denial) => done(denial ?? result));
    };
    if (access.when === 'never') method.handle(call, request, done);
    else if (access.when === 'handler') method.handle(call, request, respond);
    else {
      this.#check(access, admission, request, (denial) => {
        if (denial === undefined) method.handle(call, request, respond);
        else done(denial);
      });
    }
  }

  #check({ when }: Access, admission: Admission, request: object, done: CheckCallback): void {
    if (when === 'local') admission.check(request, done);
    else if (when === 'confirmed') admission.checkConfirmed(request, done);
    else {
      this.#context.node.linearizableRead((error) =>
        error === undefined ? admission.check(request, done) : done(error),
      );
    }
  }

  wrapStream(method: StreamMethod): StreamMethod {
    return {
      ...method,
      open: (call, responder) => {
        const rejection = this.#checkPreconditions(call, method.access, method.learner === 'always');
        if (rejection !== undefined) {
          responder.end(rejection);
          return NOOP_HANDLER;
        }
        if (!requiresLeader(call)) return this.#open(method, call, responder);
        const stream = new RequireLeaderStream(responder, this.#leaderMonitor);
        return stream.begin(this.#open(method, call, stream));
      },
    };
  }

  #open(method: StreamMethod, call: CallContext, responder: Responder<object>): StreamHandler<object> {
    const { access } = method;
    if (isUnchecked(call, access)) return method.open(call, responder);
    const admission = new CallAdmission(this.#context, call, access);
    call.admission = admission;
    const lacksCertificate = call.lacksCertificate === true;
    if (!lacksCertificate && readToken(call) === undefined)
      return this.#openChecked(method, call, admission, responder);
    const stream = new CallerStream(responder, this.#context);
    admission.onCredential = (credential) => stream.bind(credential);
    if (!lacksCertificate) return stream.begin(this.#openChecked(method, call, admission, stream));
    const gate = new CheckedStream(stream, (_request, done) => admission.authenticate(done), call.requests);
    return stream.begin(gate.begin(this.#openChecked(method, call, admission, gate))).requireAuth();
  }

  /** Auth may be enabled while the stream is open, so every message is checked. */
  #openChecked(
    method: StreamMethod,
    call: CallContext,
    admission: Admission,
    responder: Responder<object>,
  ): StreamHandler<object> {
    const { access } = method;
    if (access.when === 'never' || access.when === 'handler') return method.open(call, responder);
    const { auth } = this.#context.machine;
    const stream = new CheckedStream(
      responder,
      (request, done) => {
        if (auth.enabled) this.#check(access, admission, request, done);
        else done(undefined);
      },
      call.requests,
    );
    return stream.begin(method.open(call, stream));
  }

  #checkPreconditions(call: CallContext, access: Access, forLearner: boolean): RosterError | undefined {
    if (call.lacksCertificate === true && access.anonymous !== 'probe' && !this.#context.machine.auth.enabled) {
      return rosterError('CertificateRequired');
    }
    if (!forLearner && this.#context.isLearner()) return rosterError('NotSupportedForLearner');
    if (!isUtf8Text(call.metadata(CLIENT_API_VERSION_KEY))) return rosterError('InvalidClientAPIVersion');
    if (requiresLeader(call) && !hasLeader(this.#context)) return rosterError('NoLeader');
    return undefined;
  }
}

const NOOP_HANDLER: StreamHandler<object> = { message: () => {}, halfClose: () => {}, cancel: () => {} };

function isUnchecked(call: CallContext, { when, anonymous }: Access): boolean {
  return when === 'never' && (anonymous !== undefined || call.lacksCertificate !== true);
}

/** `text` has one character per header byte. */
function isUtf8Text(text: string | undefined): boolean {
  return text === undefined || /^[ -~]*$/.test(text) || utf8ToText(fromByteString(text)) !== undefined;
}

function requiresLeader(call: CallContext): boolean {
  return call.metadata('hasleader') === 'true';
}

function hasLeader(context: RpcContext): boolean {
  return context.node.status().leader !== 0n;
}

/**
 * Closes streams that require a leader after {@link LEADERLESS_ELECTIONS_MAX} leaderless election timeouts. Polls once
 * per election timeout while any such stream is open.
 */
class LeaderMonitor {
  readonly #context: RpcContext;
  readonly #streams = new Set<RequireLeaderStream>();
  #timer: NodeJS.Timeout | undefined;
  #leaderlessTicks = 0;

  constructor(context: RpcContext) {
    this.#context = context;
  }

  add(stream: RequireLeaderStream): void {
    this.#streams.add(stream);
    if (this.#timer !== undefined) return;
    this.#leaderlessTicks = 0;
    this.#timer = setInterval(() => this.#poll(), this.#context.limits.electionMs ?? DEFAULT_ELECTION_MS);
    this.#timer.unref();
  }

  delete(stream: RequireLeaderStream): void {
    this.#streams.delete(stream);
    if (this.#streams.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #poll(): void {
    this.#leaderlessTicks = hasLeader(this.#context) ? 0 : this.#leaderlessTicks + 1;
    if (this.#leaderlessTicks < LEADERLESS_ELECTIONS_MAX) return;
    for (const stream of [...this.#streams]) stream.onLeaderLost();
  }
}

/** A stream that is closed if the cluster has no leader for too long. */
class RequireLeaderStream extends StreamInterceptor {
  readonly #monitor: LeaderMonitor;

  constructor(responder: Responder<object>, monitor: LeaderMonitor) {
    super(responder);
    this.#monitor = monitor;
  }

  override begin(handler: StreamHandler<object>): this {
    super.begin(handler);
    if (!this.closed) this.#monitor.add(this);
    return this;
  }

  onLeaderLost(): void {
    this.reject(rosterError('NoLeader'));
  }

  protected override onFinished(): void {
    this.#monitor.delete(this);
  }
}
