/**
 * Failure records, which explain why instances are unhealthy. An instance's agent writes a record when its checks start
 * failing and deletes it when they pass, so these keys list every failing instance. The record of a crash outlives the
 * instance. The console imports this file, so it must not depend on Node.js.
 */
import { isObject, isStringList, parseObjectOrEmpty, stringifyScalar } from '../json.ts';

/** Keys under this prefix end in the instance's `<name>/<id>` and hold a {@link FailureRecord} as JSON. */
export const FAILURES_PREFIX = '/_roster/failures/';

/** Maximum number of failing instances that one agent reports. */
export const FAILURES_MAX = 1_000;
/** Maximum number of failing checks reported per instance. */
export const FAILED_CHECKS_MAX = 5;
/** Maximum length of each string in a record, in characters. Longer strings are truncated with `...`. */
export const FAILURE_TEXT_MAX = 500;

/** How long the record of a crash stays if no instance takes its place. It lasts through a weekend. */
export const CRASH_TTL_SECONDS = 3 * 86_400;

export interface FailedCheck {
  /** The check's type and target, such as `tcp 10.0.0.7:8080`. */
  readonly check: string;
  /** ISO 8601. */
  readonly since: string;
  /** The check's output when it started failing: plain text with no control characters other than newlines. */
  readonly output: string;
}

export interface FailureRecord {
  /** When the earliest failing check started failing, in ISO 8601. */
  readonly since: string;
  /** `ip:port` of the instance. */
  readonly address: string;
  /** The instance's node: the agent's node ID, or a pod's Kubernetes node. */
  readonly agent: string;
  /** The same as `agent`. */
  readonly host: string;
  /** The service's `zone` attribute. */
  readonly zone?: string | undefined;
  /** Set if the instance stays registered because too many instances are failing at the same time. */
  readonly held?: true | undefined;
  /** Set if the instance has crashed. Its only check then says how it exited. */
  readonly exited?: true | undefined;
  /** For a crash: the IDs of the service's other instances at the time. Omitted if there were too many. */
  readonly siblings?: readonly string[] | undefined;
  readonly checks: readonly FailedCheck[];
}

/**
 * Returns undefined if `text` is not a failure record. Missing strings default to '', so that the failure is still
 * shown.
 */
export function parseFailureRecord(text: string): FailureRecord | undefined {
  const { since, address, agent, host, zone, held, exited, siblings, checks } = parseObjectOrEmpty(text);
  if (!Array.isArray(checks)) return undefined;
  return {
    since: stringifyScalar(since),
    address: stringifyScalar(address),
    agent: stringifyScalar(agent),
    host: stringifyScalar(host),
    zone: stringifyScalar(zone) || undefined,
    held: held === true || undefined,
    exited: exited === true || undefined,
    siblings: isStringList(siblings) ? (siblings as string[]) : undefined,
    checks: checks.filter(isObject).map((check) => ({
      check: stringifyScalar(check.check),
      since: stringifyScalar(check.since),
      output: stringifyScalar(check.output),
    })),
  };
}
