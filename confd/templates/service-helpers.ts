/** `service` and `services` for Handlebars templates. */
import { GoCallError } from '../../lib/go-template/errors.ts';
import { getRenderBudget } from './render-budget.ts';
import {
  hasPort,
  type InstanceView,
  type ServiceFilter,
  type ServiceSource,
  toTaggedQuery,
} from './sources/services.ts';
import { createBareRecord, createEmptyRecord, expectString, HelperError } from './text-helpers.ts';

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

function toRecord(instance: InstanceView): object {
  const { consul, detailsError } = instance;
  // Copying the fields in a loop takes ten times as long.
  const record = createEmptyRecord();
  record.id = instance.id;
  record.name = instance.name;
  record.node = instance.node;
  record.ip = instance.ip;
  record.port = instance.port;
  record.protocol = instance.protocol;
  record.endpoint = instance.endpoint;
  record.weight = instance.weight;
  record.zone = instance.zone;
  record.tags = instance.tags;
  record.attrs = createBareRecord(Object.entries(instance.attrs));
  record.state = instance.state;
  record.status = instance.status;
  record.held = instance.held;
  if (consul !== undefined) record.consul = { id: consul.id, meta: consul.meta, warningWeight: consul.warningWeight };
  if (detailsError === undefined) return record;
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
