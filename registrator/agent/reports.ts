/** Builds the records that show operators why services are failing and which keys they read (see `model/`). */
import type { Logger } from '../../lib/log/log.ts';
import {
  FAILED_CHECKS_MAX,
  FAILURES_MAX,
  FAILURES_PREFIX,
  type FailedCheck,
  type FailureRecord,
} from '../../model/services/failure.ts';
import { formatEndpoint } from '../../model/services/instance.ts';
import { READS_MAX, READS_PREFIX, type ReadsRecord } from '../../model/services/reads.ts';
import { sanitizeText } from '../service/sanitize-text.ts';
import { type AgentService, fullName, type ServiceSet } from '../service/service.ts';
import { ChangeCursor, listKeysToUpdate } from '../service/tracked-map.ts';
import type { RecordSource } from '../write/records.ts';

const mayHaveRecord = ({ failures, state, reads }: AgentService): boolean =>
  failures !== undefined || state === 'starting' || (reads ?? []).length > 0;

export class ReportSource implements RecordSource {
  readonly #agentName: string;
  readonly #services: ServiceSet;
  readonly #log: Logger;
  readonly #cursor = new ChangeCursor<AgentService>();
  /** The services for which {@link mayHaveRecord} is true, keyed by `<name>/<id>`. */
  readonly #candidates = new Map<string, AgentService>();
  /** The latest record of each failing service. It is current while it matches the value in `#failures`. */
  readonly #serializedFailures = new WeakMap<AgentService, string>();
  /** Failure records by key, for services that are failing or have not passed their checks since this agent started. */
  #failures: ReadonlyMap<string, string> = new Map();
  #isFull = false;

  /** `agent` is the agent's node ID. */
  constructor(agent: string, services: ServiceSet, log: Logger) {
    this.#agentName = agent;
    this.#services = services;
    this.#log = log;
  }

  listRestorableKeys(): string[] {
    return Array.from(this.#services.services().keys(), (name) => FAILURES_PREFIX + name);
  }

  restore(found: ReadonlyMap<string, string>): void {
    this.#failures = found;
  }

  listDesired(): Map<string, { readonly value: string }> {
    const services = this.#listCandidates();
    const previousFailures = this.#failures;
    const failures = new Map<string, string>();
    const records = new Map<string, { readonly value: string }>();
    let failing = 0;
    for (const service of services) {
      if (service.failures === undefined && service.state !== 'starting') continue;
      const key = `${FAILURES_PREFIX}${fullName(service)}`;
      const previous = previousFailures.get(key);
      if ((service.failures ?? []).length > 0) {
        if (++failing > FAILURES_MAX) continue;
        const value = this.#serializeFailure(service, previous);
        failures.set(key, value);
        records.set(key, { value });
      } else if (service.state === 'starting' && previous !== undefined) failures.set(key, previous);
    }
    this.#failures = failures;
    this.#warnIfOverLimit(failing);
    for (const [key, value] of buildReadsRecords(this.#agentName, services)) records.set(key, { value });
    return records;
  }

  #listCandidates(): AgentService[] {
    const services = this.#services.liveServices();
    for (const name of listKeysToUpdate(services, this.#candidates, this.#cursor.advance(services))) {
      const service = services.get(name);
      if (service !== undefined && mayHaveRecord(service)) this.#candidates.set(name, service);
      else this.#candidates.delete(name);
    }
    // Above the limit, the order decides which failures are published.
    const isOverLimit = [...this.#candidates.values()].filter(({ failures }) => failures).length > FAILURES_MAX;
    return [...(isOverLimit ? this.#services.services() : this.#candidates).values()];
  }

  #serializeFailure(service: AgentService, previous: string | undefined): string {
    if (previous !== undefined && previous === this.#serializedFailures.get(service)) return previous;
    const value = JSON.stringify(mergeWithPrevious(previous, buildFailureRecord(service, this.#agentName)));
    this.#serializedFailures.set(service, value);
    return value;
  }

  #warnIfOverLimit(failing: number): void {
    const isFull = failing > FAILURES_MAX;
    if (isFull && !this.#isFull) {
      this.#log.warn(
        { failing },
        `too many unhealthy instances; publishing check output for only the first ${FAILURES_MAX}`,
      );
    }
    this.#isFull = isFull;
  }
}

function buildFailureRecord(service: AgentService, agent: string): FailureRecord {
  const failures = (service.failures ?? []).toSorted((a, b) => a.sinceMs - b.sinceMs);
  const { zone } = service.attrs;
  return {
    since: toIsoTime(failures[0]!.sinceMs),
    address: formatEndpoint(service),
    agent: service.node ?? agent,
    host: service.node ?? agent,
    zone: zone === undefined ? undefined : sanitizeText(zone),
    held: service.held,
    checks: failures.slice(0, FAILED_CHECKS_MAX).map(({ check, sinceMs, output }) => ({
      check: sanitizeText(check),
      since: toIsoTime(sinceMs),
      output: sanitizeText(output),
    })),
  };
}

/**
 * Carries over the entries in `previous` for checks that are still failing, so that neither new output nor an agent
 * restart changes the original start time or cause.
 */
function mergeWithPrevious(previous: string | undefined, record: FailureRecord): FailureRecord {
  const known = previous === undefined ? [] : parseFailedChecks(previous);
  const checks = record.checks.map((current) => {
    const at = known.findIndex(({ check }) => check === current.check);
    return at === -1 ? current : known.splice(at, 1)[0]!;
  });
  const [since] = checks.map((check) => check.since).sort();
  return { ...record, since: since!, checks };
}

/** Returns an empty list if the value is malformed, because other applications can write to these keys. */
function parseFailedChecks(text: string): FailedCheck[] {
  try {
    const { checks } = JSON.parse(text) as FailureRecord;
    return checks.map(({ check, since, output }) => ({
      check: sanitizeText(check),
      since: new Date(since).toISOString(),
      output: sanitizeText(output),
    }));
  } catch {
    return [];
  }
}

/** Merges the declared keys by service, because its instances usually read the same ones. */
export function collectReads(services: Iterable<AgentService>): Record<string, string[]> {
  const reads = new Map<string, Set<string>>();
  for (const { name, reads: keys = [] } of services) {
    if (keys.length === 0) continue;
    const all = reads.get(name) ?? new Set<string>();
    reads.set(name, all);
    for (const key of keys) all.add(key);
  }
  return Object.fromEntries(Array.from(reads, ([name, keys]) => [name, [...keys].sort().slice(0, READS_MAX)]));
}

function buildReadsRecords(agent: string, services: readonly AgentService[]): [string, string][] {
  return Object.entries(collectReads(services)).map(([name, keys]) => {
    const record: ReadsRecord = { host: agent, keys };
    return [`${READS_PREFIX}${name}/${agent}`, JSON.stringify(record)];
  });
}

function toIsoTime(ms: number): string {
  return new Date(ms).toISOString();
}
