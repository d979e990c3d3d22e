/**
 * Reads a container's settings for one port from gliderlabs/registrator's SERVICE_* environment variables and labels,
 * and from Roster's `roster.*` labels.
 */
import { parseBoolean } from '../../../lib/flags/boolean.ts';
import { PROTOCOLS, type Protocol } from '../../../model/services/instance.ts';
import { trimAndUnquote } from '../../../model/services/name-rules.ts';

export interface LabelSetting {
  readonly value: string;
  /** The environment variable or label that defined the setting, for use in messages. */
  readonly source: string;
  /** Whether the setting targets this port specifically, either directly or through a range. */
  readonly ofPort: boolean;
  /** Whether a `roster.*` label or annotation defined the setting. */
  readonly isOwnLabel: boolean;
}

/** Settings keyed by lowercase name, without the prefix or port (`name`, `tags`, `check_http`). */
export type LabelSettings = ReadonlyMap<string, LabelSetting>;

interface ParsedName {
  readonly key: string;
  readonly firstPort: number;
  readonly last: number;
  readonly protocol: string | undefined;
}

/** A setting together with the ports that it names. */
export type ScopedSetting = LabelSetting & ParsedName;

const ROUTE_VARIABLE_PREFIX = 'ROSTER_';
const ENV_PREFIX_PATTERN = /^service_/i;
export const LABEL_PREFIX = 'roster.';
const PORTS_KEY = new RegExp(`^(\\d+)(?:-(\\d+))?_(?:(${PROTOCOLS.join('|')})_)?(.+)$`);

/**
 * Returns the settings for `port`/`protocol`. More specific settings take precedence, in this order: with a protocol,
 * for a single port, for a range, for all ports. At equal specificity, a label overrides an environment variable, and
 * `roster.*` overrides `SERVICE_*`.
 */
export function readPortSettings(
  env: readonly string[],
  labels: Readonly<Record<string, string>>,
  port: number,
  protocol: Protocol,
  labelKind: 'label' | 'annotation' = 'label',
): LabelSettings {
  return selectSettings(listSettings(env, labels, labelKind, parseName), port, protocol);
}

/**
 * Returns the `ROSTER_ROUTE` variables and `roster.route` labels for all ports, including mistaken plurals. They are read separately from other
 * settings, because `SERVICE_ROUTE` is an ordinary attribute and must never expose a service.
 */
export function listRouteSettings(
  env: readonly string[],
  labels: Readonly<Record<string, string>>,
  labelKind: 'label' | 'annotation' = 'label',
): ScopedSetting[] {
  const variables = env.filter((pair) => pair.startsWith(ROUTE_VARIABLE_PREFIX));
  const own = Object.fromEntries(Object.entries(labels).filter(([name]) => name.startsWith(LABEL_PREFIX)));
  const parse = (name: string) => parseName(name.replace(new RegExp(`^${ROUTE_VARIABLE_PREFIX}`), 'SERVICE_'));
  return listSettings(variables, own, labelKind, parse).filter(({ key }) => key === 'route' || key === 'routes');
}

/** Among equally specific settings, later ones in the result take precedence. */
function listSettings(
  env: readonly string[],
  labels: Readonly<Record<string, string>>,
  labelKind: string,
  parse: typeof parseName,
): ScopedSetting[] {
  const settings: ScopedSetting[] = [];
  const addSetting = (name: string, value: string, sourceKind: string): void => {
    const parsed = parse(name);
    if (parsed === undefined) return;
    const ofPort = parsed.last !== Number.POSITIVE_INFINITY;
    const isOwnLabel = name.startsWith(LABEL_PREFIX);
    settings.push({ ...parsed, value: trimAndUnquote(value), source: `${sourceKind} ${name}`, ofPort, isOwnLabel });
  };
  for (const pair of env) {
    const at = pair.indexOf('=');
    if (at > 0) addSetting(pair.slice(0, at), pair.slice(at + 1), 'environment variable');
  }
  const isOwn = (name: string): number => Number(name.startsWith(LABEL_PREFIX));
  for (const [name, value] of Object.entries(labels).sort(([a], [b]) => isOwn(a) - isOwn(b)))
    addSetting(name, value, labelKind);
  return settings;
}

/** Returns the most specific setting of each key for one port. */
export function selectSettings(all: readonly ScopedSetting[], port: number, protocol: Protocol): LabelSettings {
  const settings = new Map<string, ScopedSetting>();
  for (const setting of all) {
    if (!appliesToPort(setting, port, protocol)) continue;
    const previous = settings.get(setting.key);
    if (previous === undefined || rankSetting(setting) >= rankSetting(previous)) settings.set(setting.key, setting);
  }
  return settings;
}

export function appliesToPort(setting: ScopedSetting, port: number, protocol: Protocol): boolean {
  return port >= setting.firstPort && port <= setting.last && (setting.protocol ?? protocol) === protocol;
}

function rankSetting({ ofPort, protocol, firstPort, last }: ScopedSetting): number {
  return ofPort ? (protocol === undefined ? 0 : 4) + (firstPort === last ? 2 : 1) : 0;
}

/** Returns the ports that the settings refer to, such as `443/tcp` for `SERVICE_443_NAME`. */
export function listConfiguredPorts(env: readonly string[], labels: Readonly<Record<string, string>>): string[] {
  return [
    ...listSettings(env, labels, 'label', parseName),
    ...listRouteSettings(env, {}).filter(({ key }) => key === 'route'),
  ]
    .filter(({ firstPort, last }) => firstPort === last)
    .map(({ firstPort, protocol = 'tcp' }) => `${firstPort}/${protocol}`);
}

/** Returns the setting that an environment variable defines, such as `region` for `SERVICE_80_REGION`. */
export function parseVariableKey(name: string): string | undefined {
  return parseName(name)?.key;
}

/** Parses `SERVICE_[<port>[-<port>]_[<protocol>_]]<KEY>` (case-insensitive) and dot-separated `roster.` labels. */
function parseName(name: string): ParsedName | undefined {
  let text: string;
  if (name.startsWith(LABEL_PREFIX)) {
    const words = name.slice(LABEL_PREFIX.length).split('.');
    text = words.map((word) => (/^\d+-\d+$/.test(word) ? word : word.replaceAll('-', '_'))).join('_');
  } else if (ENV_PREFIX_PATTERN.test(name)) text = name.replace(ENV_PREFIX_PATTERN, '');
  else return undefined;
  text = text.toLowerCase();
  if (text === '') return undefined;
  const match = PORTS_KEY.exec(text);
  if (match === null) return { key: text, firstPort: 0, last: Number.POSITIVE_INFINITY, protocol: undefined };
  const first = Number(match[1]);
  return { key: match[4]!, firstPort: first, last: Number(match[2] ?? first), protocol: match[3] };
}

/**
 * Parses a boolean setting. The empty string, `false`, `0`, `no`, `off`, `f` and `n` (case-insensitive) are false, and
 * everything else is true. In contrast, gliderlabs/registrator ignores a port if SERVICE_IGNORE has any value, even
 * `false`.
 */
export function isTruthy(text: string | undefined): boolean {
  return text !== undefined && text.trim() !== '' && parseBoolean(text) !== false;
}

/** Splits a comma-separated list, treating `\,` as a literal comma. Trims items and drops empty ones. */
export function splitList(text: string): string[] {
  return text
    .split(/(?<!\\),/)
    .map((item) => item.replaceAll('\\,', ',').trim())
    .filter((item) => item !== '');
}
