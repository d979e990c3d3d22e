/**
 * The stream of one gRPC client. It asks for listeners, clusters and endpoints by name, and acknowledges each answer of a
 * type before it gets the next one. So a slow client gets the newest endpoints later, and nothing is queued for it.
 */
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import type { Responder, StreamHandler } from '../../../lib/grpc/call/service.ts';
import type { Logger } from '../../../lib/host/log.ts';
import type { Assignments } from './assignments.ts';
import {
  type Any,
  Cluster,
  ClusterLoadAssignment,
  type DiscoveryRequest,
  type DiscoveryResponse,
  Listener,
} from './messages.ts';
import { cluster, listener, typeUrl } from './resources.ts';
import type { Usage } from './usage.ts';

/** Limit on the services of one client. */
export const NAMES_MAX = 1_000;
/** Limit on the endpoints in one answer, unless a single service has more. gRPC's clients refuse answers above 4 MiB. */
const ANSWER_BYTES_MAX = 1024 * 1024;
/** Limit on the reason of a refusal in the log, in characters. */
const REASON_CHARS_MAX = 1_000;

/** What the client wants of one type. */
interface Subscription {
  readonly type: string;
  readonly names: Set<string>;
  /** The names as in the last request, which most acknowledgements repeat. */
  requested: readonly string[];
  /** Names whose resources the client does not have yet, or not the newest ones. */
  readonly due: Set<string>;
  nonce: string;
  /** The client has not acknowledged the last answer. */
  unanswered: boolean;
  /** Why the client has refused the last answer. */
  refusal: string;
}

const ENDPOINTS = typeUrl(ClusterLoadAssignment);
/** Resources that depend on the name only. */
const FIXED: ReadonlyMap<string, (name: string) => Any> = new Map([
  [typeUrl(Listener), listener],
  [typeUrl(Cluster), cluster],
]);

export interface ClientStreamOptions {
  readonly remote: string;
  readonly assignments: Assignments;
  readonly usage: Usage;
  readonly version: () => string;
  readonly log: Logger;
}

export class ClientStream implements StreamHandler<DiscoveryRequest> {
  readonly #responder: Responder<DiscoveryResponse>;
  readonly #options: ClientStreamOptions;
  readonly #subscriptions = new Map<string, Subscription>();
  #node = '';
  #zone = '';
  #isEnvoy = false;
  #answers = 0;

  constructor(responder: Responder<DiscoveryResponse>, options: ClientStreamOptions) {
    this.#responder = responder;
    this.#options = options;
    options.usage.clients++;
  }

  message({
    node,
    type_url: type,
    resource_names: names,
    response_nonce: nonce,
    error_detail,
  }: DiscoveryRequest): void {
    // Only the first request has it.
    if (node !== undefined) {
      this.#node = node.id;
      this.#zone = node.locality?.zone ?? '';
      this.#isEnvoy = node.user_agent_name === 'envoy';
    }
    if (type !== ENDPOINTS && !FIXED.has(type)) return;
    if (names.length === 0 && !this.#subscriptions.has(type)) {
      // Envoy asks for everything in this way. grpc-java sends this for types that it gets from another server.
      if (this.#isEnvoy) {
        this.#refuse(
          GrpcStatus.UNIMPLEMENTED,
          'this xDS server supports only gRPC clients that request services by name',
        );
      }
      return;
    }
    const subscription = this.#subscriptionTo(type);
    // The client has sent this before it received the last answer, and will repeat the names when it acknowledges that.
    if (nonce !== subscription.nonce) return;
    subscription.unanswered = false;
    this.#noteRefusal(subscription, error_detail?.message);
    if (this.#want(subscription, names)) this.#answer(subscription);
  }

  /** Returns false if the names are too many, and the stream has ended. */
  #want(subscription: Subscription, names: readonly string[]): boolean {
    const { requested } = subscription;
    if (names.length === requested.length && names.every((name, i) => name === requested[i])) return true;
    const wanted = new Set(names);
    if (wanted.size > NAMES_MAX) {
      const text = `each client is limited to ${NAMES_MAX} services, but this client requested ${wanted.size}`;
      this.#refuse(GrpcStatus.RESOURCE_EXHAUSTED, text);
      return false;
    }
    for (const name of subscription.names) if (!wanted.has(name)) this.#remove(subscription, name);
    for (const name of wanted) {
      if (subscription.names.has(name)) continue;
      if (!this.#options.usage.addName()) {
        this.#refuse(GrpcStatus.RESOURCE_EXHAUSTED, 'this agent has reached its limit on xDS service subscriptions');
        return false;
      }
      this.#add(subscription, name);
    }
    subscription.requested = names;
    return true;
  }

  /** Clients keep the stream open in both directions. */
  halfClose(): void {
    this.#release();
    this.#responder.end();
  }

  cancel(): void {
    this.#release();
  }

  #subscriptionTo(type: string): Subscription {
    let subscription = this.#subscriptions.get(type);
    if (subscription === undefined) {
      subscription = {
        type,
        names: new Set(),
        requested: [],
        due: new Set(),
        nonce: '',
        unanswered: false,
        refusal: '',
      };
      this.#subscriptions.set(type, subscription);
    }
    return subscription;
  }

  #add({ type, names, due }: Subscription, name: string): void {
    names.add(name);
    due.add(name);
    if (type !== ENDPOINTS) return;
    const { assignments, log, remote } = this.#options;
    assignments.subscribe(name, this.#onChange);
    // The client only says that it has nothing to connect to.
    if (assignments.isEmpty(name)) {
      const fields = { service: name, prefix: assignments.prefix, client: this.#node, remote };
      log.info(fields, 'a gRPC client requested a service that has no available instances');
    }
  }

  #remove({ type, names, due }: Subscription, name: string): void {
    names.delete(name);
    due.delete(name);
    this.#options.usage.removeName();
    if (type === ENDPOINTS) this.#options.assignments.unsubscribe(name, this.#onChange);
  }

  readonly #onChange = (name: string): void => {
    const subscription = this.#subscriptionTo(ENDPOINTS);
    subscription.due.add(name);
    this.#answer(subscription);
  };

  /** Sends what is due, if anything. */
  #answer(subscription: Subscription): void {
    const { type, names, due } = subscription;
    if (subscription.unanswered || due.size === 0) return;
    const make = FIXED.get(type);
    const resources = make === undefined ? this.#endpointsDue(due) : [...names].map(make);
    if (make !== undefined) due.clear();
    if (resources.length === 0) return;
    subscription.nonce = String(++this.#answers);
    subscription.unanswered = true;
    this.#options.usage.answers++;
    // A client takes listeners and clusters that are missing for deleted, so they are always sent together.
    const version_info = make === undefined ? this.#options.version() : '1';
    this.#responder.send({ version_info, resources, type_url: type, nonce: subscription.nonce });
  }

  /** Returns resources up to the limit, and removes their names from `due`. */
  #endpointsDue(due: Set<string>): Any[] {
    const resources: Any[] = [];
    let bytes = 0;
    for (const name of due) {
      const found = this.#options.assignments.of(name, this.#zone);
      if (found === undefined) continue;
      bytes += found.value.length;
      if (bytes > ANSWER_BYTES_MAX && resources.length > 0) break;
      due.delete(name);
      resources.push(found);
    }
    return resources;
  }

  #noteRefusal(subscription: Subscription, message: string | undefined): void {
    const reason = (message ?? '').slice(0, REASON_CHARS_MAX);
    if (message !== undefined) {
      this.#options.usage.refusals++;
      if (reason !== subscription.refusal) {
        const resources = subscription.type.slice(subscription.type.lastIndexOf('.') + 1);
        const { log, remote } = this.#options;
        log.warn(
          { client: this.#node, remote, resources, reason },
          'a gRPC client rejected an xDS response and is keeping its previous configuration',
        );
      }
    }
    subscription.refusal = reason;
  }

  #refuse(status: GrpcStatus, text: string): void {
    this.#release();
    this.#responder.end(otherError(status, text));
  }

  #release(): void {
    this.#options.usage.clients--;
    for (const subscription of this.#subscriptions.values()) {
      for (const name of subscription.names) this.#remove(subscription, name);
    }
  }
}
