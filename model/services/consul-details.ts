/** The parts of a Consul registration that the other fields of an instance cannot express. */
import { isIntegerUpTo, isObject, isOptionalString, isRecordOf, isString } from '../json.ts';
import { type CheckResult, parseCheckResults } from './check-result.ts';

export const CONSUL_WEIGHT_MAX = 65_535;

/** The parts of a Consul registration that the other fields of an instance cannot express. */
export interface ConsulDetails {
  /** The ID as registered, which is unique only per node. */
  readonly id: string;
  /** Another ID of the same instance, under which stored overrides still apply. */
  readonly formerId?: string | undefined;
  /** Set if the registered address is a hostname. The instance's `ip` is the address that its agent resolved. */
  readonly hostname?: string | undefined;
  /** The agent cannot resolve `hostname`. The instance stays `starting`, so only outputs that return the name use it. */
  readonly isUnresolved?: true | undefined;
  /** An external instance without an address of its own, which moves with its node. */
  readonly usesNodeAddress?: true | undefined;
  /** An external instance that was registered with a token or on a Unix socket. Anonymous callers cannot change it. */
  readonly isProtected?: true | undefined;
  /** Unlike `attrs`, with keys in their original case. */
  readonly meta: Readonly<Record<string, string>>;
  /** The weight while a check is in the warning state. */
  readonly warningWeight: number;
  /** Set if the registration had Consul's `EnableTagOverride` option. */
  readonly enableTagOverride?: true | undefined;
  /** The result of each of the instance's health checks. */
  readonly checks: readonly CheckResult[];
  /** The reason for maintenance mode. */
  readonly reason?: string | undefined;
}

/** Returns undefined for malformed details, which do not invalidate the instance. */
export function parseConsulDetails(value: unknown): ConsulDetails | undefined {
  if (!isObject(value)) return undefined;
  const { id, formerId, hostname, meta = {}, warningWeight = 1, reason } = value;
  const checks = parseCheckResults(value.checks ?? []);
  if (!isString(id) || id === '' || !isOptionalString(formerId) || !isOptionalString(reason)) return undefined;
  if (hostname !== undefined && !(isString(hostname) && isHostname(hostname))) return undefined;
  if (!isRecordOf(meta, isString) || !isIntegerUpTo(warningWeight, CONSUL_WEIGHT_MAX) || !checks) return undefined;
  return {
    id,
    formerId,
    hostname,
    isUnresolved: value.isUnresolved === true || undefined,
    usesNodeAddress: value.usesNodeAddress === true || undefined,
    isProtected: value.isProtected === true || undefined,
    meta: meta as ConsulDetails['meta'],
    warningWeight,
    enableTagOverride: value.enableTagOverride === true || undefined,
    checks,
    reason,
  };
}

/** Allows underscores, which occur in container names. Rejects dotted numbers as a mistyped IP address. */
export function isHostname(text: string): boolean {
  const name = text.replace(/\.$/, '');
  return (
    name.length <= 253 && !/^[\d.]*\.\d+$/.test(name) && name.split('.').every((label) => /^[\w-]{1,63}$/.test(label))
  );
}
