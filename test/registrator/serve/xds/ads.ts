/** A test client that speaks xDS to a server one message at a time. */
import { type ChannelCredentials, Client, type ClientDuplexStream, credentials } from '@grpc/grpc-js';
import { decode, encode } from '../../../../core/wire/binary.ts';
import type { MessageType } from '../../../../core/wire/schema.ts';
import {
  ClusterLoadAssignment,
  DiscoveryRequest,
  DiscoveryResponse,
  type LocalityLbEndpoints,
} from '../../../../registrator/serve/xds/messages.ts';
import { toTypeUrl } from '../../../../registrator/serve/xds/resources.ts';
import { eventually } from '../../wait.ts';

export const ENDPOINTS_TYPE_URL = toTypeUrl(ClusterLoadAssignment);

export class AdsClient {
  readonly responses: DiscoveryResponse[] = [];
  /** The status with which the server closed the stream. */
  finalStatus: { code: number; details: string } | undefined;
  readonly #client: Client;
  readonly #call: ClientDuplexStream<Partial<DiscoveryRequest>, DiscoveryResponse>;

  constructor(port: number, security: ChannelCredentials = credentials.createInsecure()) {
    // grpc-js would send the address as the TLS server name, which Node.js 26 rejects.
    this.#client = new Client(`127.0.0.1:${port}`, security, { 'grpc.ssl_target_name_override': 'localhost' });
    this.#call = this.#client.makeBidiStreamRequest(
      '/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources',
      (request: Partial<DiscoveryRequest>) => Buffer.from(encode(DiscoveryRequest, request)),
      (bytes) => decode(DiscoveryResponse, bytes),
    );
    this.#call.on('data', (response: DiscoveryResponse) => this.responses.push(response));
    this.#call.on('error', () => {});
    this.#call.on('status', ({ code, details }) => {
      this.finalStatus = { code, details };
    });
  }

  send(request: Partial<DiscoveryRequest>): void {
    this.#call.write(request);
  }

  /** Acknowledges the last response and subscribes to `names`. */
  acknowledge(...names: string[]): void {
    const { type_url, nonce, version_info } = this.responses.at(-1)!;
    this.send({ type_url, resource_names: names, response_nonce: nonce, version_info });
  }

  /** Resolves with the response at the given 1-based position. */
  waitForResponse(position: number): Promise<DiscoveryResponse> {
    return eventually(`answer ${position}`, () => this.responses[position - 1]);
  }

  close(): void {
    this.#call.cancel();
    this.#client.close();
  }
}

export function decodeResources<T extends object>(type: MessageType<T>, { resources }: DiscoveryResponse): T[] {
  return resources.map(({ value }) => decode(type, value));
}

/** Formats the endpoints in a response, keyed by service, as `PRIORITY ZONE WEIGHT: ADDRESS ...`. */
export function formatEndpointsByService(response: DiscoveryResponse): Record<string, string[]> {
  const services = decodeResources(ClusterLoadAssignment, response);
  return Object.fromEntries(services.map((service) => [service.cluster_name, service.endpoints.map(describeLocality)]));
}

export function describeLocality({ priority, locality, load_balancing_weight, lb_endpoints }: LocalityLbEndpoints) {
  const addresses = lb_endpoints.map(({ endpoint }) => {
    const { address, port_value } = endpoint!.address!.socket_address!;
    return `${address}:${port_value}`;
  });
  return `${priority} ${locality!.zone || '-'} ${load_balancing_weight!.value}: ${addresses.join(' ')}`;
}
