/**
 * The `service` and `services` template functions, which support both consul-template's and Roster's queries and
 * fields.
 */
import type { ByteString } from '../../core/util/bytes.ts';
import { byteStringToText, textToByteString } from '../text/byte-text.ts';
import { compareText } from '../text/go-path.ts';
import { GoCallError } from './errors.ts';
import type { GoFunction, RenderContext } from './function.ts';
import {
  hasPort,
  type ServiceFilter,
  type ServiceInstance,
  type ServiceQuery,
  type ServiceSource,
  splitAssignment,
  toServiceQuery,
  toTaggedQuery,
} from './services.ts';
import { GoList, GoMap, GoStruct, type GoValue, getTypeName } from './values.ts';

/** The only datacenter in Roster's Consul API. */
const DATACENTER = 'dc1';
/** Steps charged for converting one instance. */
const STEPS_PER_INSTANCE = 8;

function requireServiceSource({ services }: RenderContext): ServiceSource {
  if (services === undefined) throw new GoCallError('services are not available here');
  return services;
}

function assertLocalDatacenter(datacenter: string | undefined): void {
  if (datacenter !== undefined && datacenter !== DATACENTER) {
    throw new GoCallError(`other datacenters are not supported; remove the @ suffix or use @${DATACENTER}`);
  }
}

/** Parses `[TAG.]NAME[@DATACENTER][~NEAR][|STATES]`. */
function parseQuery(source: ServiceSource, [first, ...others]: readonly GoValue[], defaultState: string): ServiceQuery {
  const filters = others.map((arg): ServiceFilter => {
    const text = byteStringToText(arg as ByteString);
    return splitAssignment(text) ?? ['state', text];
  });
  if (first instanceof GoStruct && first.text !== undefined) {
    return toServiceQuery(byteStringToText(first.text), filters, defaultState);
  }
  if (typeof first !== 'string')
    throw new GoCallError(`expected a name, but the value is of type ${getTypeName(first)}`);
  const [, path, datacenter, states = ''] =
    /^([^@~|?]*)(?:@([^~|?]*))?(?:~[^|?]*)?(?:\|(.*))?$/s.exec(byteStringToText(first)) ?? [];
  if (path === undefined) throw new GoCallError('namespaces, partitions and peers are not supported');
  assertLocalDatacenter(datacenter);
  return toTaggedQuery(source, path, [...filters, ['state', states]], defaultState);
}

const toTags = (tags: readonly string[]): GoList => new GoList('[]string', tags.map(textToByteString).sort());

function toStringMap(entries: Readonly<Record<string, string>>): GoMap {
  const pairs = Object.entries(entries).map(
    ([name, value]) => [textToByteString(name), textToByteString(value)] as const,
  );
  return new GoMap(new Map(pairs), false, '');
}

const DETAIL_FIELDS: ReadonlySet<string> = new Set(['Tags', 'Zone', 'Attrs', 'ServiceMeta', 'Protocol']);

/**
 * Throws if a template reads an unavailable detail field or prints all fields. Returning empty tags instead could
 * filter out every instance.
 */
class FieldsWithoutDetails extends Map<string, GoValue> {
  readonly #error: GoCallError;

  constructor(entries: Iterable<[string, GoValue]>, error: GoCallError) {
    super(entries);
    this.#error = error;
  }

  override get(name: string): GoValue {
    if (DETAIL_FIELDS.has(name)) throw this.#error;
    return super.get(name);
  }

  override [Symbol.iterator](): never {
    throw this.#error;
  }
}

function toFields(fields: Readonly<Record<string, GoValue>>, detailsError?: GoCallError): Map<string, GoValue> {
  const entries = Object.entries(fields);
  return detailsError === undefined ? new Map(entries) : new FieldsWithoutDetails(entries, detailsError);
}

function toStruct(instance: ServiceInstance): GoStruct {
  const { ip, endpoint, protocol, state, status, held, consul } = instance;
  const [weight, attrs] = [BigInt(instance.weight), toStringMap(instance.attrs)];
  const fields: Record<string, GoValue> = {
    ID: textToByteString(instance.id),
    Name: textToByteString(instance.name),
    Node: textToByteString(instance.node),
    IP: ip,
    Port: BigInt(instance.port),
    Protocol: protocol,
    Endpoint: endpoint,
    Weight: weight,
    Zone: textToByteString(instance.zone),
    Tags: toTags(instance.tags),
    Attrs: attrs,
    State: state,
    Held: held,
    Address: ip,
    NodeAddress: ip,
    NodeMeta: toStringMap({}),
    NodeTaggedAddresses: toStringMap({ lan: ip, wan: ip }),
    ServiceMeta: consul ? toStringMap(consul.meta) : attrs,
    Status: status,
    Weights: new GoStruct(
      'api.AgentWeights',
      new Map(Object.entries({ Passing: weight, Warning: BigInt(consul?.warningWeight ?? 1) })),
    ),
  };
  return new GoStruct('*dependency.HealthService', toFields(fields, instance.detailsError));
}

function defineService(
  defaultState: string,
  arrange: (all: readonly ServiceInstance[]) => ServiceInstance[],
): GoFunction {
  return {
    parameters: ['any'],
    variadic: 'string',
    run: (args, context) => {
      const source = requireServiceSource(context);
      const instances = arrange(source.instances(parseQuery(source, args, defaultState)));
      context.budget.spend(instances.length * STEPS_PER_INSTANCE);
      return new GoList('[]interface {}', instances.map(toStruct));
    },
  };
}

/**
 * Matches consul-template: uses Consul IDs, sorts by node, includes instances without a port, and excludes instances in
 * the warning state.
 */
export const consulService = defineService('passing', (all) =>
  all
    .map((instance) => ({ ...instance, id: instance.consul?.id ?? instance.id }))
    .sort((a, b) => compareText(a.node, b.node) || compareText(a.id, b.id)),
);

export const serviceFunctions: Readonly<Record<string, GoFunction>> = {
  service: defineService('up', (all) => all.filter(hasPort)),
  services: {
    parameters: [],
    variadic: 'string',
    run: ([query = ''], context) => {
      if (query !== '') assertLocalDatacenter((query as ByteString).replace(/^@/, ''));
      const summaries = requireServiceSource(context).summaries();
      context.budget.chargeItems(summaries.length);
      const items = summaries.map(({ name, tags, detailsError }) => {
        const fields = { Name: textToByteString(name), Tags: toTags(tags) };
        return new GoStruct('*dependency.CatalogSnippet', toFields(fields, detailsError), fields.Name);
      });
      return new GoList('[]interface {}', items);
    },
  },
};
