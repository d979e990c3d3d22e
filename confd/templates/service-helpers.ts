/** `service` and `services` for Handlebars templates. */
import { GoCallError } from '../../lib/go-template/errors.ts';
import {
  hasPort,
  type ServiceFilter,
  type ServiceInstance,
  type ServiceSource,
  toTaggedQuery,
} from '../../lib/go-template/services.ts';
import { getRenderBudget } from './render-budget.ts';
import { createBareRecord, expectString, HelperError } from './text-helpers.ts';

/** Budget cost of converting one instance. */
const INSTANCE_STEPS = 8;
const DETAIL_FIELDS: readonly string[] = ['tags', 'zone', 'attrs', 'protocol'];

function readServices<T>(name: string, source: ServiceSource | undefined, run: (source: ServiceSource) => T): T {
  if (source === undefined) throw new HelperError(`${name}: services are not available here`);
  try {
    return run(source);
  } catch (error) {
    throw error instanceof GoCallError ? new HelperError(`${name}: ${error.message}`) : error;
  }
}

/** `hash` contains the filters, each with a value or a list of values. */
export function listInstances(source: ServiceSource | undefined, name: unknown, hash: object): object[] {
  const filters = Object.entries(hash).flatMap(([filter, values]: [string, unknown]) =>
    [values].flat().map((value): ServiceFilter => [filter, expectString('service', value)]),
  );
  const all = readServices('service', source, (services) =>
    services.instances(toTaggedQuery(services, expectString('service', name), filters)),
  );
  getRenderBudget().spend(all.length * INSTANCE_STEPS);
  return all.filter(hasPort).map(toRecord);
}

function toRecord(source: ServiceInstance): object {
  const { detailsError, entry: _, ...instance } = source;
  const entries = Object.entries({ ...instance, attrs: createBareRecord(Object.entries(instance.attrs)) });
  if (detailsError === undefined) return createBareRecord(entries);
  const record = createBareRecord(entries.filter(([field]) => !DETAIL_FIELDS.includes(field)));
  const get = (): never => {
    throw detailsError;
  };
  for (const field of DETAIL_FIELDS) Object.defineProperty(record, field, { get, enumerable: true });
  return record;
}

export function listServices(source: ServiceSource | undefined): string[] {
  const names = readServices('services', source, (services) => services.summaries()).map(({ name }) => name);
  getRenderBudget().chargeItems(names.length);
  return names;
}
