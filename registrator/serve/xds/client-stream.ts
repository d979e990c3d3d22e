/**
 * One gRPC client's xDS stream. The client subscribes to listeners, clusters and endpoints by name, and must
 * acknowledge each response before it gets the next response of that type. A slow client therefore gets the latest
 * endpoints late, but nothing is queued for it.
 */
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import type { Responder, StreamHandler } from '../../../lib/grpc/call/service.ts';
import type { Logger } from '../../../lib/log/log.ts';
import type { Assignments } from './assignments.ts';
import {
  type Any,
  Cluster,
  ClusterLoadAssignment,
  type DiscoveryRequest,
  type DiscoveryResponse,
  Listener,
} from './messages.ts';
import { encodeCluster, encodeListener, toTypeUrl } from './resources.ts';
import type { XdsUsage } from './usage.ts';

/** Maximum number of services per client. */
export const NAMES_MAX = 1_000;
/**
 * Maximum size of the endpoints in one response, unless a single service exceeds it. gRPC clients reject responses over
 * 4 MiB.
 */
const RESPONSE_BYTES_MAX = 1024 * 1024;
/** Maximum length of a logged NACK reason. */
const REASON_CHARS_MAX = 1_000;

/** The client's subscription to one resource type. */
interface Subscription {
  readonly type: string;
  readonly names: Set<string>;
  /** The names from the last request. Most ACKs repeat them unchanged. */
  requestedNames: readonly string[];
  /** Names whose latest resources have not been sent to the client yet. */
  readonly due: Set<string>;
  nonce: string;
  /** Whether the last response is still unacknowledged. */
  awaitingAck: boolean;
  /** The reason that the client gave for rejecting the last response. */
  refusal: string;
}

const ENDPOINTS_TYPE_URL = toTypeUrl(ClusterLoadAssignment);
/** Builders for the resources that depend only on the name. */
const STATIC_RESOURCES: ReadonlyMap<string, (name: string) => Any> = new Map([
  [toTypeUrl(Listener), encodeListener],
  [toTypeUrl(Cluster), encodeCluster],
]);

export interface ClientStreamOptions {
  readonly remote: string;
  readonly assignments: Assignments;
  readonly usage: XdsUsage;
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
  #responseCount = 0;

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
    // Only the first request includes the node.
    if (node !== undefined) {
      this.#node = node.id;
      this.#zone = node.locality?.zone ?? '';
      this.#isEnvoy = node.user_agent_name === 'envoy';
    }
    if (type !== ENDPOINTS_TYPE_URL && !STATIC_RESOURCES.has(type)) return;
    if (names.length === 0 && !this.#subscriptions.has(type)) {
      // To Envoy, an empty list is a wildcard subscription. grpc-java sends one for types that it gets from another
      // server.
      if (this.#isEnvoy) {
        this.#closeWithError(
          GrpcStatus.UNIMPLEMENTED,
          'this xDS server supports only gRPC clients that request services by name',
        );
      }
      return;
    }
    const subscription = this.#ensureSubscription(type);
    // Stale nonce: the client sent this request before it received the last response, and will repeat the names in its
    // ACK.
    if (nonce !== subscription.nonce) return;
    subscription.awaitingAck = false;
    this.#recordNack(subscription, error_detail?.message);
    if (this.#updateSubscription(subscription, names)) this.#respond(subscription);
  }

  /** Returns false if a subscription limit was exceeded, in which case the stream has been closed. */
  #updateSubscription(subscription: Subscription, names: readonly string[]): boolean {
    const { requestedNames } = subscription;
    if (names.length === requestedNames.length && names.every((name, i) => name === requestedNames[i])) return true;
    const desired = new Set(names);
    if (desired.size > NAMES_MAX) {
      const text = `each client is limited to ${NAMES_MAX} services, but this client requested ${desired.size}`;
      this.#closeWithError(GrpcStatus.RESOURCE_EXHAUSTED, text);
      return false;
    }
    for (const name of subscription.names) if (!desired.has(name)) this.#remove(subscription, name);
    for (const name of desired) {
      if (subscription.names.has(name)) continue;
      if (!this.#options.usage.addName()) {
        this.#closeWithError(
          GrpcStatus.RESOURCE_EXHAUSTED,
          'this agent has reached its limit on xDS service subscriptions',
        );
        return false;
      }
      this.#add(subscription, name);
    }
    subscription.requestedNames = names;
    return true;
  }

  /** Clients keep both directions open for as long as they use the stream, so a half-close ends it. */
  halfClose(): void {
    this.#release();
    this.#responder.end();
  }

  cancel(): void {
    this.#release();
  }

  #ensureSubscription(type: string): Subscription {
    let subscription = this.#subscriptions.get(type);
    if (subscription === undefined) {
      subscription = {
        type,
        names: new Set(),
        requestedNames: [],
        due: new Set(),
        nonce: '',
        awaitingAck: false,
        refusal: '',
      };
      this.#subscriptions.set(type, subscription);
    }
    return subscription;
  }

  #add({ type, names, due }: Subscription, name: string): void {
    names.add(name);
    due.add(name);
    if (type !== ENDPOINTS_TYPE_URL) return;
    const { assignments, log, remote } = this.#options;
    assignments.subscribe(name, this.#onChange);
    // Log the details here, because the client only reports that it has no endpoints.
    if (assignments.isEmpty(name)) {
      const fields = { service: name, prefix: assignments.prefix, client: this.#node, remote };
      log.info(fields, 'a gRPC client requested a service that has no available instances');
    }
  }

  #remove({ type, names, due }: Subscription, name: string): void {
    names.delete(name);
    due.delete(name);
    this.#options.usage.removeName();
    if (type === ENDPOINTS_TYPE_URL) this.#options.assignments.unsubscribe(name, this.#onChange);
  }

  readonly #onChange = (name: string): void => {
    const subscription = this.#ensureSubscription(ENDPOINTS_TYPE_URL);
    subscription.due.add(name);
    this.#respond(subscription);
  };

  /** Sends any pending resources. */
  #respond(subscription: Subscription): void {
    const { type, names, due } = subscription;
    if (subscription.awaitingAck || due.size === 0) return;
    const make = STATIC_RESOURCES.get(type);
    const resources = make === undefined ? this.#takePendingEndpoints(due) : [...names].map(make);
    if (make !== undefined) due.clear();
    if (resources.length === 0) return;
    subscription.nonce = String(++this.#responseCount);
    subscription.awaitingAck = true;
    this.#options.usage.responses++;
    // Clients treat omitted listeners and clusters as deleted, so the full set is always sent.
    const version_info = make === undefined ? this.#options.version() : '1';
    this.#responder.send({ version_info, resources, type_url: type, nonce: subscription.nonce });
  }

  /** Returns pending resources up to the size limit and removes their names from `due`. */
  #takePendingEndpoints(due: Set<string>): Any[] {
    const resources: Any[] = [];
    let bytes = 0;
    for (const name of due) {
      const found = this.#options.assignments.get(name, this.#zone);
      if (found === undefined) continue;
      bytes += found.value.length;
      if (bytes > RESPONSE_BYTES_MAX && resources.length > 0) break;
      due.delete(name);
      resources.push(found);
    }
    return resources;
  }

  #recordNack(subscription: Subscription, message: string | undefined): void {
    const reason = (message ?? '').slice(0, REASON_CHARS_MAX);
    if (message !== undefined) {
      this.#options.usage.rejections++;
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

  #closeWithError(status: GrpcStatus, text: string): void {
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
