/**
 * Why instances of services fail. The agent of an instance writes a record when its checks begin to fail, and removes it
 * when they pass, so these keys are the list of all failing instances. The console reads them, so this file uses
 * nothing of Node.js.
 */
import { isObject, objectOf, scalarText } from '../json.ts';

/** A key below this prefix has `<name>/<id>` of the instance, and a {@link FailureRecord} as JSON. */
export const FAILURES_PREFIX = '/_roster/failures/';

/** Limit on the failing instances that one agent describes. */
export const FAILURES_MAX = 1_000;
/** Limit on the failing checks of one instance that are described. */
export const FAILED_CHECKS_MAX = 5;
/** Limit on each text in a record, in characters. A longer one is cut and ends with `...`. */
export const FAILURE_TEXT_MAX = 500;

export interface FailedCheck {
  /** What is tested, such as `tcp 10.0.0.7:8080`. */
  readonly check: string;
  /** ISO 8601. */
  readonly since: string;
  /** What the check said when it began to fail: plain text without control characters, except for line ends. */
  readonly output: string;
}

export interface FailureRecord {
  /** When the first of the failing checks began to fail, in ISO 8601. */
  readonly since: string;
  /** `ip:port` of the instance. */
  readonly address: string;
  /** The node of the instance: the agent's node ID, or the Kubernetes node of a pod. */
  readonly agent: string;
  /** The same as `agent`. Before 0.3.0, the operating system's host name. */
  readonly host: string;
  /** The attribute `zone` of the service. */
  readonly zone?: string | undefined;
  /** The instance stays registered, because too many of them fail at once. */
  readonly held?: true | undefined;
  readonly checks: readonly FailedCheck[];
}

/** Returns undefined if `text` is no such record. A missing text is '', so that the failure is still shown. */
export function readFailure(text: string): FailureRecord | undefined {
  const { since, address, agent, host, zone, held, checks } = objectOf(text);
  if (!Array.isArray(checks)) return undefined;
  return {
    since: scalarText(since),
    address: scalarText(address),
    agent: scalarText(agent),
    host: scalarText(host),
    zone: scalarText(zone) || undefined,
    held: held === true || undefined,
    checks: checks.filter(isObject).map((each) => ({
      check: scalarText(each.check),
      since: scalarText(each.since),
      output: scalarText(each.output),
    })),
  };
}
