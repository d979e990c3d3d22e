/** Responds to catalog and health queries. With `?index`, first blocks until a change affects the query. */

import type { Context } from 'hono';
import { SERVER_SERVICE } from '../../../../model/fleet/consul-entries.ts';
import { DETAILS_DENIED_MESSAGE } from '../../../catalog/catalog.ts';
import { RequestError } from '../../../request-error.ts';
import { SerialQueue } from '../../http/pacer.ts';
import { type BlockingQueryLimiter, isClientGone, onClientGone } from '../protocol/blocking-query-limiter.ts';
import { getDatacenter } from '../protocol/datacenter.ts';
import {
  type BlockingParams,
  readBlockingParams,
  readFilter,
  readFlag,
  readNodeMeta,
  rejectConflictingModes,
  rejectOtherDatacenter,
} from '../protocol/query.ts';
import { type AccessDeps, listReadableNameVariants } from './access.ts';
import { TopicIndexes } from './indexes.ts';
import type { CatalogEndpoint, CatalogQuery } from './queries.ts';
import { ResponseCache } from './response-cache.ts';
import { SendBudget } from './send-budget.ts';
import { type EncodedResponse, serialize } from './serialize.ts';
import { serializeEntries } from './serialize-entries.ts';
import { serializeServices } from './serialize-services.ts';
import { findTopics, isCatalogWide, type Topic } from './topics.ts';

/** Maximum time to wait for the initial sync. */
const LIST_WAIT_MS = 5_000;
/** Parameters that have no effect on the body. */
const CACHE_NEUTRAL_PARAMS = /&(?:index|wait|token)=[^&]*/g;

export interface CatalogRouteDeps extends AccessDeps {
  readonly waits: BlockingQueryLimiter;
}

export class CatalogResponder {
  readonly #deps: CatalogRouteDeps;
  readonly #cache = new ResponseCache<EncodedResponse>();
  readonly #sendBudget = new SendBudget();
  /**
   * Responses are built one at a time to bound memory use. Separate queues keep small responses from waiting behind
   * whole-catalog responses.
   */
  readonly #buildQueues = { wide: new SerialQueue(), narrow: new SerialQueue() };
  #indexes: TopicIndexes | undefined;

  constructor(deps: CatalogRouteDeps) {
    this.#deps = deps;
  }

  /** @throws RequestError if the query is invalid or cannot be served */
  async respond(context: Context, endpoint: CatalogEndpoint, subject: string): Promise<Response> {
    const { catalog, nodes, waits } = this.#deps;
    const { req } = context;
    const onlyPassing = endpoint.supportsPassing === true && readFlag(context, 'passing');
    rejectConflictingModes(context);
    const blocking = readBlockingParams(context);
    rejectOtherDatacenter(context);
    // Reject an invalid filter before blocking.
    if (blocking.index > 0 && req.query('filter'))
      await waits.pacer.waitForTurn().then(() => readFilter(context, endpoint.fields));

    const indexes = this.#indexes ?? (await this.#start());
    const service = endpoint.subject === 'service name' ? subject : undefined;
    const topic = endpoint.topic(subject);
    await catalog.ensureLoaded(service);
    if (blocking.index >= indexes.get(topic))
      await waits.run(() => this.#waitForChange(context, indexes, topic, blocking));

    const hidesDetails = catalog.hidesDetails(service);
    if (hidesDetails && filtersByDetails(context, service)) throw new RequestError(500, DETAILS_DENIED_MESSAGE);

    // The body may be newer than this index, which at worst causes an extra client request.
    const index = indexes.get(topic);
    const services = service === undefined ? [] : await listReadableNameVariants(this.#deps, context, service);
    const key = formatCacheKey(req.url, services);
    // Never go back from an index issued by another agent, unless it came from a different store.
    const responseIndex = blocking.index > index && blocking.index <= nodes.revision ? blocking.index : index;
    const headers = buildHeaders(context, responseIndex, this.#cache.has(key));
    // Return partial results, because an error would block updates for clients that only need addresses.
    if (hidesDetails) headers['x-consul-results-filtered-by-acls'] = 'true';
    const build = (isAbandoned: () => boolean, previous?: Promise<EncodedResponse>): Promise<EncodedResponse> =>
      this.#build(context, endpoint, { index, indexes, subject, services, onlyPassing }, isAbandoned, previous);
    const { body } = await this.#cache.get(key, index, () => isClientGone(context), build);
    this.#sendBudget.reserve(body, (release) => onClientGone(context, release));
    await waits.pacer.waitForTurn();
    return new Response(body, { headers });
  }

  /** Starts mirroring the catalog on the first request. */
  async #start(): Promise<TopicIndexes> {
    const { catalog, nodes } = this.#deps;
    await nodes.waitUntilReady(LIST_WAIT_MS);
    if (!nodes.isReady) throw new RequestError(500, catalog.rejection ?? 'No cluster leader');
    if (this.#indexes !== undefined) return this.#indexes;
    const indexes = new TopicIndexes(nodes.revision, (topic) => this.#exists(topic));
    nodes.onChange((change) => indexes.advance(findTopics(change, nodes), nodes.revision));
    this.#indexes = indexes;
    return indexes;
  }

  #exists(topic: Topic): boolean {
    const name = topic.slice(topic.indexOf('/') + 1);
    if (topic.startsWith('node/')) return this.#deps.nodes.get(name) !== undefined;
    return isCatalogWide(topic) || name === SERVER_SERVICE || this.#deps.catalog.findNamesIgnoringCase(name).size > 0;
  }

  #waitForChange(
    context: Context,
    indexes: TopicIndexes,
    topic: Topic,
    { index, waitMs }: BlockingParams,
  ): Promise<void> {
    const { catalog, nodes } = this.#deps;
    // The client's revision may not have changed any service, in which case the catalog would never observe it.
    if (index > Math.max(indexes.get(topic), nodes.revision)) catalog.requestProgress();
    indexes.observeClientIndex(index, nodes.revision);
    return indexes.wait(topic, index, waitMs, (cancel) => onClientGone(context, cancel));
  }

  #build(
    context: Context,
    endpoint: CatalogEndpoint,
    selection: Pick<CatalogQuery, 'index' | 'indexes' | 'subject' | 'services' | 'onlyPassing'>,
    isAbandoned: () => boolean,
    previous: Promise<EncodedResponse> | undefined,
  ): Promise<EncodedResponse> {
    const { catalog, nodes, waits } = this.#deps;
    const { req } = context;
    return this.#buildQueues[isCatalogWide(endpoint.topic(selection.subject)) ? 'wide' : 'narrow'].run(async () => {
      // The previous build was in the same queue, so it has finished.
      const reusable = await previous?.catch(() => undefined);
      if (waits.pacer.isSliceExhausted) await waits.pacer.waitForTurn();
      if (isAbandoned()) throw new RequestError(503, 'the request was canceled');
      const select = readFilter(context, endpoint.fields);
      const [datacenter, tags, nodeMeta] = [getDatacenter(context), req.queries('tag') ?? [], readNodeMeta(context)];
      const result = endpoint.read({ catalog, nodes, datacenter, tags, nodeMeta, ...selection });
      const isPretty = req.query('pretty') !== undefined;
      if ('entries' in result) return serializeEntries(result, select, isPretty, waits.pacer, reusable);
      if ('names' in result) return serializeServices(result, select, isPretty, waits.pacer, reusable);
      const body = await serialize(result, select, isPretty, waits.pacer);
      return { body, byteLength: body.length };
    });
  }
}

/** An instance with hidden details also has no node, which matters only for single-service queries. */
function filtersByDetails({ req }: Context, service: string | undefined): boolean {
  const filter = req.query('filter') ?? '';
  if (req.query('tag') !== undefined || /Tags|Service\W*(?:Meta|Weights)/.test(filter)) return true;
  return service !== undefined && (req.query('node-meta') !== undefined || /\bNode/.test(filter));
}

function formatCacheKey(url: string, services: readonly string[]): string {
  const mark = url.indexOf('?');
  const [path, parameters] = mark < 0 ? [url, ''] : [url.slice(0, mark), `&${url.slice(mark + 1)}`];
  return `${path} ${parameters.replace(CACHE_NEUTRAL_PARAMS, '')} ${services.join('/')}`;
}

/** Returns a plain object, because constructing `Headers` costs more than serving a cached response. */
function buildHeaders({ req }: Context, index: number, isHit: boolean): Record<string, string> {
  const headers = {
    'content-type': 'application/json',
    'x-consul-index': String(index),
    'x-consul-knownleader': 'true',
    'x-consul-lastcontact': '0',
    'x-consul-effective-consistency': req.query('stale') === undefined ? 'leader' : 'stale',
  };
  if (req.query('cached') === undefined) return headers;
  return { ...headers, 'x-cache': isHit ? 'HIT' : 'MISS', age: '0' };
}
