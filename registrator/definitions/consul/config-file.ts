/** Extracts services and checks from Consul configuration files. */
import { isObject, isString } from '../../../model/json.ts';
import { RequestError } from '../../request-error.ts';
import { CHECKS_MAX } from '../native/registration.ts';
import { toRegisteredCheck } from './check.ts';
import { type SourcedDefinition, toRegistration } from './form.ts';
import {
  type ConsulCheck,
  type ConsulService,
  DECODE_ERROR_PREFIX,
  normalizeFieldNames,
  parseConsulCheck,
  parseConsulService,
  withChecks,
} from './schema.ts';

export interface ConsulFile {
  readonly services: readonly ConsulService[];
  /** Top-level checks. */
  readonly checks: readonly ConsulCheck[];
  /** IDs of services with an invalid top-level check. These services must not appear healthy without that check. */
  readonly unchecked: readonly string[];
  /** The other top-level fields, which configure the Consul agent. */
  readonly settings: Readonly<Record<string, unknown>>;
}

export interface FileProblem {
  readonly file: string;
  readonly reason: string;
}

/** All definitions in a directory, keyed by ID. */
export interface MergedFiles {
  readonly services: ReadonlyMap<string, SourcedDefinition & { readonly file: string }>;
  readonly nodeChecks: ReadonlyMap<string, { readonly check: ConsulCheck; readonly file: string }>;
  /** IDs of services omitted from `services`. Their existing registrations are kept. */
  readonly rejected: ReadonlySet<string>;
  readonly errors: readonly FileProblem[];
  readonly warnings: readonly FileProblem[];
}

/** Placeholder context for validation, which does not depend on the host. */
export const PLACEHOLDER_CONTEXT = { hostname: 'host', tags: [], ownAddress: () => '127.0.0.1' };

/** Accepts a `consul agent` configuration file, an API request body, or a list of request bodies. */
export function splitDocument(data: unknown): {
  services: unknown[];
  checks: unknown[];
  settings: ConsulFile['settings'];
} {
  if (!isObject(data)) return { services: [data].flat(), checks: [], settings: {} };
  const entries = Object.entries(data);
  const collectValues = (name: RegExp): unknown[] =>
    entries.flatMap(([key, value]) => (name.test(key) ? (value ?? []) : []));
  const services = collectValues(/^services?$/i);
  if (services.length === 0 && collectValues(/^name$/i).length > 0) return splitDocument([data]);
  const settings = Object.fromEntries(entries.filter(([key]) => !/^(?:service|check)s?$/i.test(key)));
  return { services, checks: collectValues(/^checks?$/i), settings };
}

/** An invalid definition does not affect the others. */
export function parseConsulFile(data: unknown): { consul: ConsulFile; errors: string[] } {
  const document = splitDocument(data);
  const faults: string[] = [];
  const readEach = <T>(kind: string, items: readonly unknown[], read: (item: unknown) => T): T[] =>
    items.flatMap((item, at) => {
      try {
        return [read(item)];
      } catch (error) {
        if (!(error instanceof RequestError)) throw error;
        faults.push(`${kind}[${at}]: ${error.message.replace(DECODE_ERROR_PREFIX, '')}`);
        return [];
      }
    });
  const services = readEach('service', document.services, (item) => {
    const definition = parseConsulService(item);
    toRegistration({ definition }, PLACEHOLDER_CONTEXT, false);
    return definition;
  });
  const invalid = new Set(document.checks);
  const checks = readEach('check', document.checks, (item) => {
    const check = parseConsulCheck(item);
    toRegisteredCheck(check, { address: '', port: 0 });
    invalid.delete(item);
    return check;
  });
  const unchecked = [...invalid]
    .map(normalizeFieldNames)
    .filter(isObject)
    .map(({ serviceid }) => serviceid)
    .filter(isString);
  return { consul: { services, checks, unchecked, settings: document.settings }, errors: faults };
}

/** As in Consul, a check may belong to a service in another file, and the last definition of an ID wins. */
export function mergeFiles(files: ReadonlyMap<string, ConsulFile>): MergedFiles {
  const services = new Map<string, SourcedDefinition & { file: string }>();
  const nodeChecks = new Map<string, { check: ConsulCheck; file: string }>();
  const errors: FileProblem[] = [];
  const warnings: FileProblem[] = [];
  const sorted = [...files].sort(([a], [b]) => (a < b ? -1 : 1));
  const define = <T extends { file: string }>(all: Map<string, T>, kind: string, id: string, item: T): void => {
    const previous = all.get(id);
    const reason = `${kind} ${JSON.stringify(id)} is replaced by a later definition of this ID in ${item.file}`;
    if (previous !== undefined) warnings.push({ file: previous.file, reason });
    all.set(id, item);
  };
  for (const [file, content] of sorted) {
    for (const service of content.services) {
      define(services, 'service', service.id, {
        file,
        definition: withChecks(service, service.checks.map(toNestedCheck)),
      });
    }
  }
  // Checks need a second pass, because a later file may define or replace their service.
  for (const [file, { checks }] of sorted) {
    for (const check of checks) {
      const owner = services.get(check.serviceid ?? '');
      if (!check.serviceid) define(nodeChecks, 'check', check.id, { check, file });
      else if (owner)
        services.set(check.serviceid, { ...owner, definition: withChecks(owner.definition, [toNestedCheck(check)]) });
      else
        errors.push({
          file,
          reason: `check ${JSON.stringify(check.id)}: no file has a valid definition of its service ${JSON.stringify(check.serviceid)}`,
        });
    }
  }
  const unchecked = new Set(sorted.flatMap(([, content]) => content.unchecked));
  const rejected = new Set<string>();
  for (const { id, file, reason } of findRejections(services, nodeChecks.keys(), unchecked)) {
    errors.push({ file, reason: `service ${JSON.stringify(id)}: ${reason}` });
    rejected.add(id);
    services.delete(id);
  }
  return { services, nodeChecks, rejected, errors, warnings };
}

/** A check ID belongs to the node's own checks, or else to the first accepted service that uses it. */
function findRejections(
  services: MergedFiles['services'],
  nodeCheckIds: Iterable<string>,
  unchecked: ReadonlySet<string>,
): (FileProblem & { id: string })[] {
  const rejections: (FileProblem & { id: string })[] = [];
  const checkIds = new Set(nodeCheckIds);
  for (const [id, { definition, file }] of services) {
    const reason = unchecked.has(id) ? 'one of its top-level checks is invalid' : findConflict(definition, checkIds);
    if (reason === undefined) for (const check of definition.checks) checkIds.add(check.id);
    else rejections.push({ id, file, reason });
  }
  return rejections;
}

/** Clears `serviceid`, which in a registration marks checks that were added through the API. */
const toNestedCheck = (check: ConsulCheck): ConsulCheck => ({ ...check, serviceid: undefined });

function findConflict({ checks }: ConsulService, checkIds: ReadonlySet<string>): string | undefined {
  if (checks.length > CHECKS_MAX) return `a service is limited to ${CHECKS_MAX} checks`;
  const taken = checks.find(({ id }) => checkIds.has(id));
  return taken && `the check ID ${JSON.stringify(taken.id)} is already in use; check IDs must be unique on a node`;
}
