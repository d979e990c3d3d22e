/**
 * Distinguishes Consul JSON definitions from native definitions. The dialect determines the IDs in the store, so
 * detection must never change.
 */
import { basename, resolve } from 'node:path';
import { isObject, isString } from '../../../model/json.ts';
import { splitDocument } from '../../definitions/consul/config-file.ts';
import { normalizeFieldNames } from '../../definitions/consul/schema.ts';
import { isKnownSetting } from '../../definitions/consul/settings.ts';

export const DIALECTS = ['native', 'consul'] as const;
export type Dialect = (typeof DIALECTS)[number];

const NATIVE_FIELDS = new Set(
  'ip attrs weight protocol reads addresses command headers tls acceptstatus rise fall grace initial consul'.split(' '),
);
const CONSUL_FIELDS = new Set([
  ...'address meta checks weights taggedaddresses enabletagoverride kind connect proxy token namespace'.split(' '),
  ...'args script header body status notes checkid serviceid grpcusetls tcpusetls successbeforepassing'.split(' '),
  ...'failuresbeforewarning failuresbeforecritical deregistercriticalserviceafter'.split(' '),
]);

type Fields = Readonly<Record<string, unknown>>;

/** Returns the dialect to assume for files that are valid in both dialects. */
export function inferDefaultDialect(directory: string): Dialect {
  return basename(resolve(directory)) === 'consul.d' ? 'consul' : 'native';
}

/** Returns undefined if the document uses only fields common to both dialects. */
export function detectDialect(data: unknown): Dialect | undefined {
  const document = splitDocument(data);
  const services = document.services.map(normalizeFieldNames).filter(isObject);
  const checks = services
    .flatMap(({ check, checks: others }) => [check, others].flat())
    .map(normalizeFieldNames)
    .filter(isObject);
  const names = [...services, ...checks].flatMap(Object.keys);
  if (names.some((name) => NATIVE_FIELDS.has(name)) || services.some(isNativeService) || checks.some(isNativeCheck)) {
    return 'native';
  }
  const isConsul =
    names.some((name) => CONSUL_FIELDS.has(name)) ||
    checks.some(({ id, name, grpc }) => (id ?? name ?? grpc) !== undefined) ||
    document.checks.length > 0 ||
    Object.keys(document.settings).some(isKnownSetting);
  return isConsul ? 'consul' : undefined;
}

const isNativeService = ({ port, tags }: Fields): boolean => port === 'none' || isString(tags);

function isNativeCheck({ http, tcp, grpc, ttl, interval, timeout, status }: Fields): boolean {
  const lacksTarget = (value: unknown): boolean => value === true || (isString(value) && /^[^:]+$/.test(value));
  return (
    (isString(http) && http.startsWith('/')) ||
    tcp === true ||
    tcp === 'true' ||
    lacksTarget(grpc) ||
    status === 'up' ||
    status === 'starting' ||
    [ttl, interval, timeout].some((value) => typeof value === 'number')
  );
}
