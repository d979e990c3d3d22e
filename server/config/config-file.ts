/**
 * Parses etcd's configuration file (etcd.conf.yml): YAML or JSON keyed by flag name, plus a few sections whose keys map
 * to flags. Returns flag names and raw string values for the flag table to interpret.
 */
import { findSimilarNames } from '../../core/util/similar-names.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import { FormatError } from '../../lib/formats/format-error.ts';
import { isObject } from '../../lib/formats/json.ts';
import { parseYaml, type YamlDocument } from '../../lib/formats/yaml.ts';

export interface FileSetting {
  /** Name of the flag. */
  readonly name: string;
  /** The value as it would be given on a command line. */
  readonly text: string;
  /** The setting's location, for error messages: `key "x" (file:line)`. */
  readonly source: string;
}

export interface KnownKeys {
  /** All valid key names. */
  readonly names: Iterable<string>;
  /** Returns the kind of a current, legacy or ignored flag, or undefined if the name is unknown. */
  kind(name: string): { readonly duration?: boolean } | undefined;
}

/** Section -> key -> flag (etcd embed.Config: securityConfig, DiscoveryCfg, SocketOpts). */
const SECTIONS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'client-transport-security': {
    ...Object.fromEntries(
      ['cert-file', 'key-file', 'client-cert-file', 'client-key-file', 'client-cert-auth', 'trusted-ca-file'].map(
        (key) => [key, key],
      ),
    ),
    'auto-tls': 'auto-tls',
    'client-crl-file': 'client-crl-file',
    'allowed-cn': 'client-cert-allowed-cn',
    'allowed-hostname': 'client-cert-allowed-hostname',
    'skip-client-san-verification': 'skip-client-san-verification',
    'ca-file': 'ca-file',
  },
  'peer-transport-security': {
    ...Object.fromEntries(
      ['cert-file', 'key-file', 'client-cert-file', 'client-key-file', 'client-cert-auth', 'trusted-ca-file'].map(
        (key) => [key, `peer-${key}`],
      ),
    ),
    'auto-tls': 'peer-auto-tls',
    'peer-crl-file': 'peer-crl-file',
    'allowed-cn': 'peer-cert-allowed-cn',
    'allowed-hostname': 'peer-cert-allowed-hostname',
    'skip-client-san-verification': 'peer-skip-client-san-verification',
    'ca-file': 'peer-ca-file',
  },
  'discovery-config': {
    token: 'discovery-token',
    endpoints: 'discovery-endpoints',
    'dial-timeout': 'discovery-dial-timeout',
    'request-timeout': 'discovery-request-timeout',
    'keep-alive-time': 'discovery-keepalive-time',
    'keep-alive-timeout': 'discovery-keepalive-timeout',
  },
  'socket-options': { 'reuse-port': 'socket-reuse-port', 'reuse-address': 'socket-reuse-address' },
};

/**
 * Skips empty values, which are common in etcd's sample file. Throws a UsageError that names the file, line and key,
 * and suggests the closest known key.
 */
export function parseConfigFile(content: string, path: string, known: KnownKeys): FileSetting[] {
  const document = readDocument(content, path);
  if (document === undefined || document.data === null) return [];
  const root = document.data;
  if (!isObject(root)) throw new UsageError(`${path}: must be a YAML mapping, such as "name: member-1"`);
  const findLine = (...keys: string[]) => document.findKeyLine(keys);

  const settings: FileSetting[] = [];
  const add = (name: string, key: string, value: unknown, line: number) => {
    const flag = known.kind(name);
    const where = `${path}:${line}`;
    if (flag === undefined)
      throw new UsageError(`${where}: unknown key ${JSON.stringify(key)}${suggestKey(key, known.names)}`);
    const source = `key ${JSON.stringify(key)} (${where})`;
    const text = toFlagValue(value, flag.duration === true, source);
    if (text !== '') settings.push({ name, text, source });
  };
  for (const [key, value] of Object.entries(root)) {
    const section = Object.hasOwn(SECTIONS, key) ? SECTIONS[key] : undefined;
    if (section === undefined) {
      add(key, key, value, findLine(key));
      continue;
    }
    if (value === null) continue;
    if (!isObject(value)) throw new UsageError(`${path}:${findLine(key)}: ${JSON.stringify(key)} must be a mapping`);
    for (const [inner, innerValue] of Object.entries(value)) {
      const line = findLine(key, inner);
      const name = Object.hasOwn(section, inner) ? section[inner] : undefined;
      if (name === undefined) {
        const hint = suggestKey(inner, Object.keys(section));
        throw new UsageError(`${path}:${line}: unknown key ${JSON.stringify(inner)} in ${JSON.stringify(key)}${hint}`);
      }
      add(name, `${key}.${inner}`, innerValue, line);
    }
  }
  return settings;
}

function readDocument(content: string, path: string): YamlDocument | undefined {
  try {
    const [document, second] = parseYaml(content);
    if (second === undefined) return document;
  } catch (error) {
    if (!(error instanceof FormatError)) throw error;
    throw new UsageError(`${path}:${error.line}: ${error.reason}`);
  }
  throw new UsageError(`${path}: must contain a single YAML document`);
}

function suggestKey(key: string, names: Iterable<string>): string {
  const name = findSimilarNames(key, names)[0];
  return name === undefined ? '' : `: did you mean ${JSON.stringify(name)}?`;
}

/** Lists are joined with commas, as on a command line. A bare number for a duration is nanoseconds. */
function toFlagValue(value: unknown, duration: boolean, source: string): string {
  if (value === null || value === undefined) return '';
  if (Array.isArray(value)) return value.map((part) => toFlagValue(part, duration, source)).join(',');
  if (typeof value === 'object') throw new UsageError(`${source}: must be a scalar or a list`);
  if (duration && typeof value === 'number' && value !== 0) return `${value}ns`;
  return String(value as string | number | boolean | bigint);
}
