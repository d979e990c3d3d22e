/**
 * Parses a container's SERVICE_CHECK_* settings. gliderlabs/registrator passes these to Consul, whereas this agent runs
 * the checks itself. Checks connect only to the registered address, and scripts run only inside the container.
 */

import { CHECK_DEFAULTS, type Check, type Probe } from '../../../health-checks/check.ts';
import {
  buildCheck,
  type CheckContext,
  type CheckDefinition,
  type CheckTarget,
  makeCheck,
} from '../../../health-checks/definition.ts';
import { parseStatuses, type StatusRanges } from '../../../health-checks/statuses.ts';
import { parseDuration } from '../../../lib/flags/duration.ts';
import { SettingError } from './naming.ts';
import { isTruthy, type LabelSettings } from './settings.ts';

/** The times are Consul's defaults. */
export const LABEL_CHECK_DEFAULTS = { interval: 10_000, timeout: 5_000, fall: CHECK_DEFAULTS.fall } as const;
const INTERVAL_MIN_MS = 100;

/** Returns a probe that runs a shell script in the container. */
export type ScriptProbe = (script: string, variables: Readonly<Record<string, string>>) => Probe;

/**
 * Returns all checks that the settings define.
 * @throws SettingError if a setting is invalid
 */
export function buildChecksFromSettings(
  settings: LabelSettings,
  target: CheckTarget,
  context: CheckContext,
  script: ScriptProbe,
): Check[] {
  const text = (key: string): string | undefined => settings.get(`check_${key}`)?.value || undefined;
  const isEnabled = (key: string): boolean => isTruthy(text(key));
  const common = {
    interval: readDuration(settings, 'interval', INTERVAL_MIN_MS) ?? LABEL_CHECK_DEFAULTS.interval,
    timeout: readDuration(settings, 'timeout', 10) ?? LABEL_CHECK_DEFAULTS.timeout,
    grace: readDuration(settings, 'grace', 0),
    rise: readCount(settings, 'rise'),
    fall: readCount(settings, 'fall') ?? LABEL_CHECK_DEFAULTS.fall,
    initial: text('initial_status') === 'passing' ? 'up' : undefined,
    tls_skip_verify: isEnabled('tls_skip_verify'),
    tls_server_name: text('tls_server_name'),
    accept_status: readStatusRanges(settings),
  } as const;
  const definitions: CheckDefinition[] = [];
  for (const scheme of ['http', 'https'] as const) {
    const path = text(scheme);
    if (path === undefined) continue;
    const http = path.startsWith('/') ? path : `/${path}`;
    definitions.push({ ...common, http, tls: scheme === 'https', method: text(`${scheme}_method`) ?? 'GET' });
  }
  if (isEnabled('tcp')) definitions.push({ ...common, tcp: true });
  if (isEnabled('grpc')) definitions.push({ ...common, grpc: true, tls: isEnabled('grpc_use_tls') });
  const ttl = readDuration(settings, 'ttl', 1_000);
  // The probe only reads memory, so a short interval costs nothing.
  if (ttl !== undefined) definitions.push({ ...common, ttl, interval: INTERVAL_MIN_MS });
  const checks = definitions.map((definition) => makeCheck(definition, target, context));
  const command = text('script') ?? text('cmd');
  if (command !== undefined) {
    const variables = { SERVICE_IP: target.ip, SERVICE_PORT: String(target.port) };
    checks.push(buildCheck(script(command, variables), common));
  }
  return checks;
}

function readDuration(settings: LabelSettings, key: string, minMs: number): number | undefined {
  const setting = settings.get(`check_${key}`);
  if (setting === undefined || setting.value === '') return undefined;
  const ms = parseDuration(setting.value, 'ms');
  if (ms !== undefined && ms >= minMs && ms <= 86_400_000) return ms;
  throw new SettingError(
    `${setting.source}: expected a duration between ${minMs} milliseconds and one day, such as "10s", not ` +
      `"${setting.value}"`,
  );
}

function readStatusRanges(settings: LabelSettings): StatusRanges | undefined {
  const setting = settings.get('check_accept_status');
  if (setting === undefined || setting.value === '') return undefined;
  const ranges = parseStatuses(setting.value);
  if (ranges !== undefined) return ranges;
  throw new SettingError(
    `${setting.source}: expected HTTP status codes, such as "200-299,404", not "${setting.value}"`,
  );
}

function readCount(settings: LabelSettings, key: string): number | undefined {
  const setting = settings.get(`check_${key}`);
  if (setting === undefined || setting.value === '') return undefined;
  if (/^[1-9]\d?$/.test(setting.value)) return Number(setting.value);
  throw new SettingError(`${setting.source}: expected an integer from 1 to 99, not "${setting.value}"`);
}
