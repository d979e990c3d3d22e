/**
 * The `service` and `services` template functions, which support both consul-template's and Roster's queries and
 * fields.
 */
import type { ByteString } from '../../../core/util/bytes.ts';
import { GoCallError } from '../../../lib/go-template/errors.ts';
import { GoList, GoStruct, type GoValue, getTypeName } from '../../../lib/go-template/values.ts';
import { byteStringToText } from '../../../lib/text/byte-text.ts';
import { compareText } from '../../../lib/text/go-path.ts';
import {
  hasPort,
  type InstanceView,
  readConsulId,
  type ServiceFilter,
  type ServiceQuery,
  type ServiceSource,
  splitAssignment,
  toServiceQuery,
  toTaggedQuery,
} from '../sources/services.ts';
import { toConsulInstanceStruct, toInstanceStruct, toSummaryStruct } from './instance-struct.ts';
import type { RenderContext, RenderFunction } from './render-context.ts';

/** Steps charged for converting one instance. */
const STEPS_PER_INSTANCE = 8;

export function requireServiceSource({ services }: RenderContext): ServiceSource {
  if (services === undefined) throw new GoCallError('services are not available here');
  return services;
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
  if (datacenter !== undefined) source.catalog.assertDatacenter(datacenter);
  return toTaggedQuery(source, path, [...filters, ['state', states]], defaultState);
}

function defineService(
  defaultState: string,
  toStruct: (instance: InstanceView) => GoStruct,
  arrange: (all: readonly InstanceView[]) => InstanceView[],
): RenderFunction {
  return {
    parameters: ['any'],
    variadic: 'string',
    lists: 'instances',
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
export const consulService = defineService('passing', toConsulInstanceStruct, (all) =>
  all.toSorted((a, b) => compareText(a.node, b.node) || compareText(readConsulId(a), readConsulId(b))),
);

export const serviceFunctions: Readonly<Record<string, RenderFunction>> = {
  service: defineService('up', toInstanceStruct, (all) => all.filter(hasPort)),
  services: {
    parameters: [],
    variadic: 'string',
    lists: 'services',
    run: ([query = ''], context) => {
      const source = requireServiceSource(context);
      if (query !== '') source.catalog.assertDatacenter(byteStringToText(query as ByteString).replace(/^@/, ''));
      const summaries = source.summaries();
      context.budget.chargeItems(summaries.length);
      return new GoList('[]interface {}', summaries.map(toSummaryStruct));
    },
  },
};
