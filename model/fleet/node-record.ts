/**
 * Status that agents and renderers report about themselves. Each process has two keys: a record with a three-day lease
 * and a liveness key with a short lease. A clean shutdown removes both, so a record without a liveness key means that
 * the process has vanished.
 */
import { InvalidRecord, invalidField, parseObject } from '../invalid-record.ts';
import { isIntegerUpTo, isObject, isOneOf, isOptionalString, isRecordOf, isString, isStringList } from '../json.ts';
import { type NodeDetails, parseNodeDetails } from './node-details.ts';

/** Followed by `<node>/<process>` for the record, and by `<node>/<process>/alive` for the liveness key. */
export const NODES_PREFIX = '/_roster/nodes/';
const LIVENESS_SUFFIX = 'alive';
/** Suffix after `<node>/` for a node without an agent. This key has no lease and does not belong to a process. */
const EXTERNAL_NODE_SUFFIX = 'consul/external';

export const NODE_RECORD_TTL_SECONDS = 3 * 86_400;
/** A running process renews its record's lease at least this often, so the remaining TTL shows when it disappeared. */
export const NODE_RECORD_RENEWAL_SECONDS = 40;
/** Limit on the entries of `services`, `uses` and `holds`, on the instances of one hold, and on all keys in `reads`. */
export const NODE_RECORD_ENTRIES_MAX = 200;
/** Limit on the entries of `problems`. */
export const NODE_PROBLEMS_MAX = 20;
/** In `uses`: the renderer uses every service, or more than can be listed. */
export const EVERY_SERVICE = '*';

const ROLES = ['agent', 'renderer'] as const;
export type NodeRole = (typeof ROLES)[number];

export interface ReportedHold {
  readonly service: string;
  /** The IDs of the expired instances that the reader still serves. */
  readonly instances: readonly string[];
  /** ISO 8601. */
  readonly since: string;
}

export interface ReportedStaleness {
  /** The part of the process that is stale, such as `catalog`. */
  readonly reader: string;
  readonly cause: string;
  /** When the store last confirmed the data, in ISO 8601; undefined if it never has. */
  readonly since?: string | undefined;
}

/** A problem with the process itself, which no health check reveals. Readable by every viewer. */
export interface ReportedProblem {
  /** The affected object, such as a definition file. */
  readonly subject: string;
  readonly reason: string;
  /** The affected services, if known. */
  readonly services: readonly string[];
  /** A container's route setting that the problem keeps out of the store. */
  readonly route?: string | undefined;
}

export interface NodeRecord {
  readonly role: NodeRole;
  readonly version: string;
  /** Agents: the number of instances in any state. */
  readonly instances: number;
  /** Agents: the number of instances by service. */
  readonly services: Readonly<Record<string, number>>;
  /** Renderers: the services used in their files. Needed after their reports have expired. */
  readonly uses: readonly string[];
  /** Renderers that serve routes. Also needed after their reports have expired. */
  readonly certificateGroup?: string | undefined;
  /** Agents: the keys and prefixes that each service reads. Needed after their other records have expired. */
  readonly reads?: Readonly<Record<string, readonly string[]>> | undefined;
  readonly stale: readonly ReportedStaleness[];
  readonly holds: readonly ReportedHold[];
  /** Absent if there are none. */
  readonly problems?: readonly ReportedProblem[] | undefined;
  /** Agents only, excluding `exec`. */
  readonly details?: NodeDetails | undefined;
}

export interface NodeKey {
  readonly node: string;
  /** Unique per node and stable across restarts. */
  readonly process: string;
  readonly isLiveness: boolean;
}

export const formatNodePrefix = (node: string): string => `${NODES_PREFIX}${encodeURIComponent(node)}/`;

export function formatNodeKey({ node, process, isLiveness }: NodeKey): string {
  return `${formatNodePrefix(node)}${encodeURIComponent(process)}${isLiveness ? `/${LIVENESS_SUFFIX}` : ''}`;
}

export function parseNodeKey(key: string): NodeKey | undefined {
  const [node, process, suffix, extra] = key.slice(NODES_PREFIX.length).split('/', 4);
  if (!node || !process || (suffix ?? LIVENESS_SUFFIX) !== LIVENESS_SUFFIX || extra !== undefined) return undefined;
  try {
    return {
      node: decodeURIComponent(node),
      process: decodeURIComponent(process),
      isLiveness: suffix === LIVENESS_SUFFIX,
    };
  } catch {
    return undefined;
  }
}

export const formatExternalNodeKey = (node: string): string => `${formatNodePrefix(node)}${EXTERNAL_NODE_SUFFIX}`;

/** Returns the name of the node. */
export function readExternalNodeKey(key: string): string | undefined {
  const node = parseNodeKey(key.slice(0, key.lastIndexOf('/')))?.node;
  return node !== undefined && key === formatExternalNodeKey(node) ? node : undefined;
}

/** Sorts and limits the entries, so that an unchanged process causes no write. */
export function serializeNodeRecord({
  role,
  version,
  instances,
  services,
  uses,
  certificateGroup,
  reads = {},
  stale,
  holds,
  problems = [],
  details,
}: NodeRecord): string {
  const limit = <T>(items: readonly T[]): T[] => items.slice(0, NODE_RECORD_ENTRIES_MAX);
  const names = limit(Object.keys(services).sort());
  return JSON.stringify({
    role,
    version,
    instances,
    services: Object.fromEntries(names.map((name) => [name, services[name]])),
    uses: uses.length > NODE_RECORD_ENTRIES_MAX ? [EVERY_SERVICE] : [...uses].sort(),
    certificateGroup,
    reads: limitReads(reads),
    stale,
    holds: limit(holds).map((hold) => ({ ...hold, instances: limit(hold.instances) })),
    problems: problems.length === 0 ? undefined : limitProblems(problems),
    details,
  });
}

function limitReads(reads: NonNullable<NodeRecord['reads']>): NodeRecord['reads'] {
  let room = NODE_RECORD_ENTRIES_MAX;
  const entries = Object.keys(reads)
    .sort()
    .flatMap((name) => {
      const keys = (reads[name] ?? []).toSorted().slice(0, room);
      room -= keys.length;
      return keys.length === 0 ? [] : [[name, keys] as const];
    });
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}

function limitProblems(problems: readonly ReportedProblem[]): ReportedProblem[] {
  const listed = problems.length > NODE_PROBLEMS_MAX ? problems.slice(0, NODE_PROBLEMS_MAX - 1) : problems;
  const rest = problems.slice(listed.length);
  const summary = {
    subject: `${rest.length} more problems`,
    reason: 'see the log',
    services: rest.flatMap(({ services }) => services),
  };
  return (rest.length === 0 ? listed : [...listed, summary]).map((problem) => ({
    ...problem,
    services: [...new Set(problem.services)].sort().slice(0, NODE_RECORD_ENTRIES_MAX),
  }));
}

/** Ignores unknown fields, which newer versions may add. */
export function parseNodeRecord(text: string): NodeRecord | InvalidRecord {
  const fields = parseObject(text);
  if (fields instanceof InvalidRecord) return fields;
  const { role, version, instances = 0, services = {}, uses = [], stale = [], holds = [] } = fields;
  if (!isOneOf(role, ROLES)) return invalidField('role', ROLES.join(' or '));
  if (!isString(version)) return invalidField('version', 'a string');
  if (!isCount(instances)) return invalidField('instances', 'a non-negative integer');
  if (!isRecordOf(services, isCount)) return invalidField('services', 'an object with integer values');
  if (!isStringList(uses)) return invalidField('uses', 'a list of strings');
  if (!Array.isArray(stale) || !stale.every(isStaleness)) return invalidField('stale', 'a list of stale readers');
  if (!Array.isArray(holds) || !holds.every(isHold)) return invalidField('holds', 'a list of holds');
  const details = parseNodeDetails(fields.details);
  return {
    role,
    version,
    instances,
    services: services as NodeRecord['services'],
    uses: uses as string[],
    ...(isString(fields.certificateGroup) && { certificateGroup: fields.certificateGroup }),
    ...(isRecordOf(fields.reads, isStringList) && { reads: fields.reads as NodeRecord['reads'] }),
    stale,
    holds,
    ...(Array.isArray(fields.problems) && { problems: fields.problems.filter(isProblem) }),
    ...(details && { details }),
  };
}

const isCount = (value: unknown): value is number => isIntegerUpTo(value, Number.MAX_SAFE_INTEGER);

const isStaleness = (value: unknown): value is ReportedStaleness =>
  isObject(value) && isString(value.reader) && isString(value.cause) && isOptionalString(value.since);

const isProblem = (value: unknown): value is ReportedProblem =>
  isObject(value) &&
  isString(value.subject) &&
  isString(value.reason) &&
  isStringList(value.services) &&
  isOptionalString(value.route);

const isHold = (value: unknown): value is ReportedHold =>
  isObject(value) && isString(value.service) && isStringList(value.instances) && isString(value.since);

/**
 * Returns a lower bound on how long a vanished process has been unreachable, given the remaining TTL of its record's
 * lease. The actual time is longer if the lease was extended, as etcd does on a leader change. Returns 0 if the TTL is
 * inconclusive.
 */
export function computeMinUnreachableSeconds(remainingTtlSeconds: number): number {
  if (remainingTtlSeconds < 0) return 0;
  return Math.max(0, NODE_RECORD_TTL_SECONDS - remainingTtlSeconds - NODE_RECORD_RENEWAL_SECONDS);
}
