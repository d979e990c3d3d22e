import type { AppliedList, PublishedTemplate } from '../renderer-report.ts';
import { INSTANCE_LAYOUTS } from '../services/layout.ts';

/** `digestInstances([])`, as a constant so that the console's first screen needs no SHA-256. */
export const EMPTY_DIGEST = 'e3b0c44298fc1c14';

const isEmpty = (applied: AppliedList): boolean =>
  INSTANCE_LAYOUTS.every((layout) => (applied[layout] ?? EMPTY_DIGEST) === EMPTY_DIGEST);

/** Lists the services that the file references by name, whose absence is therefore a problem. */
export function listReferencedServices({
  services = {},
  otherServices,
  servicesTruncated,
  state,
}: PublishedTemplate): string[] {
  if (otherServices === undefined) return Object.keys(services);
  if (servicesTruncated) return [];
  // The template lists all services, and the report omits the empty ones unless the template also names them.
  return Object.entries(services).flatMap(([name, applied]) =>
    state === 'failed' || (isEmpty(applied) && applied.held === undefined) ? name : [],
  );
}
