import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { GrpcStatus } from '../../../../core/errors.ts';
import { silentLogger } from '../../../../lib/log/log.ts';
import { NAMES_MAX } from '../../../../registrator/serve/xds/client-stream.ts';
import { Cluster, Listener } from '../../../../registrator/serve/xds/messages.ts';
import { toTypeUrl } from '../../../../registrator/serve/xds/resources.ts';
import { serveXds, type XdsServer } from '../../../../registrator/serve/xds/server.ts';
import { XdsUsage } from '../../../../registrator/serve/xds/usage.ts';
import { eventually } from '../../wait.ts';
import { jsonPair, startMutableCatalog } from '../dns/fake-catalog.ts';
import { AdsClient, decodeResources, ENDPOINTS_TYPE_URL, formatEndpointsByService } from './ads.ts';

describe('the xDS server', () => {
  const reasons: string[] = [];
  const log = { ...silentLogger, warn: ({ reason }: { reason: string }) => void reasons.push(reason) };
  let store: Awaited<ReturnType<typeof startMutableCatalog>>;
  let server: XdsServer;
  let usage: XdsUsage;
  let client: AdsClient;

  beforeEach(async () => {
    store = await startMutableCatalog([
      jsonPair('web', 'a', { ip: '10.0.0.1', attrs: { zone: 'eu' } }),
      jsonPair('web', 'b', { ip: '10.0.0.2', attrs: { zone: 'us' } }),
      jsonPair('web', 'c', { ip: '10.0.0.3', state: 'draining' }),
      jsonPair('web', 'd', { ip: '10.0.0.4', weight: 0 }),
      jsonPair('web', 'e', { ip: '10.0.0.5', protocol: 'udp' }),
      jsonPair('web', 'f', { ip: '10.0.0.6', port: 0 }),
      jsonPair('Web', 'a', { ip: '10.0.0.7' }),
      jsonPair('api', 'a', { ip: '10.0.1.1' }),
    ]);
    usage = new XdsUsage();
    server = await serveXds({ host: '127.0.0.1', port: 0 }, { catalog: store.catalog, log, usage });
    client = new AdsClient(server.port);
  });
  afterEach(async () => {
    client.close();
    await server.close();
    await store.catalog.close();
  });

  const subscribe = (...resource_names: string[]) =>
    client.send({
      type_url: ENDPOINTS_TYPE_URL,
      resource_names,
      node: { id: 'n', locality: { region: '', zone: 'us', sub_zone: '' }, user_agent_name: 'gRPC Java' },
    });
  /** Resolves once the server has processed every earlier request. */
  const flushRequests = async (): Promise<void> => {
    const before = client.responses.length;
    client.send({
      type_url: toTypeUrl(Cluster),
      resource_names: [`probe-${before}`],
      response_nonce: findLastClusterNonce(),
    });
    await client.waitForResponse(before + 1);
  };
  const findLastClusterNonce = () =>
    client.responses.findLast(({ type_url }) => type_url === toTypeUrl(Cluster))?.nonce ?? '';

  it('serves a listener, a cluster and the usable endpoints for each name', async () => {
    client.send({ type_url: toTypeUrl(Listener), resource_names: ['web'] });
    const [listener] = decodeResources(Listener, await client.waitForResponse(1));
    expect(listener!.name).toBe('web');
    client.send({ type_url: toTypeUrl(Cluster), resource_names: ['web'] });
    const [cluster] = decodeResources(Cluster, await client.waitForResponse(2));
    expect(cluster).toMatchObject({ name: 'web', type: 3, eds_cluster_config: { eds_config: { ads: {} } } });
    subscribe('web', 'none');
    const response = await client.waitForResponse(3);
    expect(response).toMatchObject({ type_url: ENDPOINTS_TYPE_URL, version_info: '7' });
    expect(formatEndpointsByService(response)).toEqual({
      web: ['0 us 1: 10.0.0.2:80', '1 eu 1: 10.0.0.1:80'],
      none: [],
    });
  });

  it('responds again only when the names or endpoints change', async () => {
    subscribe('web');
    await client.waitForResponse(1);
    client.acknowledge('web');
    // Tags are irrelevant to gRPC.
    store.change(jsonPair('web', 'a', { ip: '10.0.0.1', attrs: { zone: 'eu' }, tags: ['new'] }));
    store.change(jsonPair('api', 'b', { ip: '10.0.1.2' }));
    await eventually('both changes', () => store.catalog.revision === 9);
    await flushRequests();
    expect(client.responses).toHaveLength(2);
    subscribe('web', 'api');
    await flushRequests();
    // The nonce is stale, which means that the client has not seen the last response yet.
    expect(client.responses).toHaveLength(3);
    client.send({
      type_url: ENDPOINTS_TYPE_URL,
      resource_names: ['web', 'api'],
      response_nonce: client.responses[0]!.nonce,
    });
    expect(formatEndpointsByService(await client.waitForResponse(4))).toEqual({
      api: ['0 - 2: 10.0.1.1:80 10.0.1.2:80'],
    });
  });

  it('sends a change immediately, and batches later changes until the client acknowledges it', async () => {
    subscribe('web', 'api');
    await client.waitForResponse(1);
    client.acknowledge('web', 'api');
    await flushRequests();
    store.change(jsonPair('api', 'a', { ip: '10.0.1.1', state: 'draining' }));
    expect(formatEndpointsByService(await client.waitForResponse(3))).toEqual({ api: [] });
    store.change(jsonPair('api', 'b', { ip: '10.0.1.2' }));
    store.change(jsonPair('api', 'c', { ip: '10.0.1.3' }));
    store.change(jsonPair('web', 'a', { ip: '10.0.0.1', state: 'failing' }));
    await eventually('all changes', () => store.catalog.revision === 11);
    await flushRequests();
    expect(client.responses).toHaveLength(4);
    client.send({
      type_url: ENDPOINTS_TYPE_URL,
      resource_names: ['web', 'api'],
      response_nonce: client.responses[2]!.nonce,
    });
    expect(formatEndpointsByService(await client.waitForResponse(5))).toEqual({
      api: ['0 - 2: 10.0.1.2:80 10.0.1.3:80'],
      web: ['0 us 1: 10.0.0.2:80'],
    });
  });

  it('logs each distinct client rejection reason once', async () => {
    subscribe('web');
    const { nonce } = await client.waitForResponse(1);
    const nack = {
      type_url: ENDPOINTS_TYPE_URL,
      response_nonce: nonce,
      error_detail: { code: 3, message: 'bad endpoint' },
    };
    client.send({ ...nack, resource_names: ['web'] });
    client.send({ ...nack, resource_names: ['web'] });
    await eventually('two refusals', () => usage.rejections === 2);
    expect(reasons.filter((reason) => reason === 'bad endpoint')).toHaveLength(1);
    expect(client.responses).toHaveLength(1);
    store.change(jsonPair('web', 'b', { ip: '10.0.0.9', attrs: { zone: 'us' } }));
    expect(formatEndpointsByService(await client.waitForResponse(2)).web).toContain('0 us 1: 10.0.0.9:80');
  });

  it('temporarily keeps instances that all disappear at once, as when their agents lose their store connection', async () => {
    store.change(jsonPair('api', 'b', { ip: '10.0.1.2' }));
    await eventually('a second instance', () => store.catalog.revision === 8);
    subscribe('api');
    await client.waitForResponse(1);
    client.acknowledge('api');
    for (const id of ['a', 'b']) store.remove(jsonPair('api', id));
    await eventually('both changes', () => store.catalog.revision === 10);
    await flushRequests();
    expect(client.responses).toHaveLength(2);
  });

  it("keeps the stream open if a gRPC client's first request for a type has no names", async () => {
    client.send({ type_url: toTypeUrl(Listener) });
    subscribe('api');
    expect(formatEndpointsByService(await client.waitForResponse(1))).toEqual({ api: ['0 - 1: 10.0.1.1:80'] });
    client.send({ type_url: toTypeUrl(Listener), resource_names: ['web'] });
    expect(decodeResources(Listener, await client.waitForResponse(2))).toMatchObject([{ name: 'web' }]);
  });

  it('accepts more than 1,000 connections, because grpc-go opens one per service', async () => {
    const sockets: Socket[] = [];
    try {
      while (sockets.length < 1001) {
        const socket = connect(server.port, '127.0.0.1').on('error', () => {});
        sockets.push(socket);
        await once(socket, 'connect');
      }
      client.close();
      client = new AdsClient(server.port);
      subscribe('api');
      expect(formatEndpointsByService(await client.waitForResponse(1))).toHaveProperty('api');
    } finally {
      for (const socket of sockets) socket.destroy();
    }
  });

  it('rejects too many names and wildcard subscriptions', async () => {
    subscribe(...Array.from({ length: NAMES_MAX }, (_, i) => `s${i}`));
    await client.waitForResponse(1);
    client.acknowledge(...Array.from({ length: NAMES_MAX + 1 }, (_, i) => `s${i}`));
    const end = await eventually('the end', () => client.finalStatus);
    expect(end).toEqual({
      code: GrpcStatus.RESOURCE_EXHAUSTED,
      details: 'each client is limited to 1000 services, but this client requested 1001',
    });
    expect(usage.clients).toBe(0);
    const envoy = new AdsClient(server.port);
    envoy.send({ type_url: toTypeUrl(Cluster), node: { id: 'e', locality: undefined, user_agent_name: 'envoy' } });
    expect(await eventually('the end', () => envoy.finalStatus)).toMatchObject({ code: GrpcStatus.UNIMPLEMENTED });
    envoy.close();
  });
});
