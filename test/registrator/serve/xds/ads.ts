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
import { typeUrl } from '../../../../registrator/serve/xds/resources.ts';
import { eventually } from '../../wait.ts';

export const ENDPOINTS = typeUrl(ClusterLoadAssignment);

export class AdsClient {
  readonly answers: DiscoveryResponse[] = [];
  /** The status with which the server closed the stream. */
  end: { code: number; details: string } | undefined;
  readonly #client: Client;
  readonly #call: ClientDuplexStream<Partial<DiscoveryRequest>, DiscoveryResponse>;

  constructor(port: number, security: ChannelCredentials = credentials.createInsecure()) {
    this.#client = new Client(`127.0.0.1:${port}`, security);
    this.#call = this.#client.makeBidiStreamRequest(
      '/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources',
      (request: Partial<DiscoveryRequest>) => Buffer.from(encode(DiscoveryRequest, request)),
      (bytes) => decode(DiscoveryResponse, bytes),
    );
    this.#call.on('data', (answer: DiscoveryResponse) => this.answers.push(answer));
    this.#call.on('error', () => {});
    this.#call.on('status', ({ code, details }) => {
      this.end = { code, details };
    });
  }

  send(request: Partial<DiscoveryRequest>): void {
    this.#call.write(request);
  }

  /** Acknowledges the last response and subscribes to `names`. */
  acknowledge(...names: string[]): void {
    const { type_url, nonce, version_info } = this.answers.at(-1)!;
    this.send({ type_url, resource_names: names, response_nonce: nonce, version_info });
  }

  /** Resolves with the response at the given 1-based position. */
  answer(place: number): Promise<DiscoveryResponse> {
    return eventually(`answer ${place}`, () => this.answers[place - 1]);
  }

  close(): void {
    this.#call.cancel();
    this.#client.close();
  }
}

export function resourcesOf<T extends object>(type: MessageType<T>, { resources }: DiscoveryResponse): T[] {
  return resources.map(({ value }) => decode(type, value));
}

/** Formats the endpoints in a response, keyed by service, as `PRIORITY ZONE WEIGHT: ADDRESS ...`. */
export function endpointsIn(answer: DiscoveryResponse): Record<string, string[]> {
  const services = resourcesOf(ClusterLoadAssignment, answer);
  return Object.fromEntries(services.map((one) => [one.cluster_name, one.endpoints.map(describeLocality)]));
}

export function describeLocality({ priority, locality, load_balancing_weight, lb_endpoints }: LocalityLbEndpoints) {
  const places = lb_endpoints.map(({ endpoint }) => {
    const { address, port_value } = endpoint!.address!.socket_address!;
    return `${address}:${port_value}`;
  });
  return `${priority} ${locality!.zone || '-'} ${load_balancing_weight!.value}: ${places.join(' ')}`;
}
