/** The stored result of a node or instance health check. */
import { isObject, isOneOf, isString } from '../json.ts';

export const CHECK_STATUSES = ['passing', 'warning', 'critical'] as const;
/** The outcome of a health check, in Consul's terms. */
export type CheckStatus = (typeof CHECK_STATUSES)[number];

/** The stored state of a node or instance health check. */
export interface CheckResult {
  /** Identifies the check, like Consul's `CheckID`. */
  readonly id: string;
  /** The check's display name. */
  readonly name: string;
  /** The check's latest outcome. */
  readonly status: CheckStatus;
  /** Free-form text for operators. */
  readonly notes: string;
  /** The output when the check entered this status. */
  readonly output: string;
  /** `http`, `tcp`, `grpc`, `script`, `ttl` or `maintenance`. */
  readonly type: string;
  /** External checks only: what a monitor such as consul-esm should run. Roster only stores it. */
  readonly definition?: Readonly<Record<string, unknown>> | undefined;
}

/** Returns undefined unless `value` is a list of check results. */
export function parseCheckResults(value: unknown): CheckResult[] | undefined {
  if (!Array.isArray(value)) return undefined;
  const checks: CheckResult[] = [];
  for (const check of value) {
    if (!isObject(check)) return undefined;
    const { id, name = '', status, notes = '', output = '', type = '', definition } = check;
    if (!isString(id) || !isString(name) || !isOneOf(status, CHECK_STATUSES)) return undefined;
    if (!isString(notes) || !isString(output) || !isString(type)) return undefined;
    checks.push({ id, name, status, notes, output, type, ...(isObject(definition) && { definition }) });
  }
  return checks;
}

export function findWorstStatus(checks: readonly Pick<CheckResult, 'status'>[]): CheckStatus {
  return CHECK_STATUSES.findLast((candidate) => checks.some(({ status }) => status === candidate)) ?? 'passing';
}

/** For the catalog and for callers on other hosts, because a command may print secrets. */
export function hideCommandOutput(check: CheckResult): CheckResult {
  return check.type === 'script' ? { ...check, output: '' } : check;
}
