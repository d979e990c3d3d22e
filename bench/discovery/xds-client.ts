/** A minimal gRPC client for the agent's xDS server that only watches service endpoints. */
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from 'node:http2';
import { decode, encode } from '../../core/wire/binary.ts';
import { ClusterLoadAssignment, DiscoveryRequest, DiscoveryResponse } from '../../registrator/serve/xds/messages.ts';

const ADS_PATH = '/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources';
const ENDPOINTS_TYPE_URL = `type.googleapis.com/${ClusterLoadAssignment.name}`;
/** The gRPC message prefix: a compression flag and a four-byte length. */
const PREFIX_BYTES = 5;

export class XdsClient {
  readonly #session: ClientHttp2Session;
  readonly #stream: ClientHttp2Stream;
  readonly #names: readonly string[];
  readonly #onPorts: (service: string, ports: readonly number[]) => void;
  #receiveBuffer: Buffer = Buffer.alloc(0);

  /** Calls `onPorts` with a service's endpoint ports, initially and after every change. */
  constructor(port: number, names: readonly string[], onPorts: (service: string, ports: readonly number[]) => void) {
    this.#names = names;
    this.#onPorts = onPorts;
    this.#session = connect(`http://127.0.0.1:${port}`).on('error', fail);
    this.#stream = this.#session.request({
      ':method': 'POST',
      ':path': ADS_PATH,
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    this.#stream.on('error', fail).on('data', (chunk: Buffer) => this.#receive(chunk));
    this.#sendRequest('', '');
  }

  close(): void {
    this.#session.destroy();
  }

  #sendRequest(response_nonce: string, version_info: string): void {
    const request = { type_url: ENDPOINTS_TYPE_URL, resource_names: [...this.#names], response_nonce, version_info };
    const bytes = encode(DiscoveryRequest, request, PREFIX_BYTES);
    new DataView(bytes.buffer, bytes.byteOffset).setUint32(1, bytes.length - PREFIX_BYTES);
    this.#stream.write(bytes);
  }

  #receive(chunk: Buffer): void {
    this.#receiveBuffer = this.#receiveBuffer.length === 0 ? chunk : Buffer.concat([this.#receiveBuffer, chunk]);
    while (this.#receiveBuffer.length >= PREFIX_BYTES) {
      const end = PREFIX_BYTES + this.#receiveBuffer.readUInt32BE(1);
      if (this.#receiveBuffer.length < end) return;
      const { nonce, version_info, resources } = decode(DiscoveryResponse, this.#receiveBuffer, PREFIX_BYTES, end);
      for (const { value } of resources) {
        const { cluster_name, endpoints } = decode(ClusterLoadAssignment, value);
        const ports = endpoints.flatMap(({ lb_endpoints }) =>
          lb_endpoints.map(({ endpoint }) => endpoint!.address!.socket_address!.port_value!),
        );
        this.#onPorts(cluster_name, ports);
      }
      this.#receiveBuffer = this.#receiveBuffer.subarray(end);
      this.#sendRequest(nonce, version_info);
    }
  }
}

function fail(error: Error): never {
  throw error;
}
