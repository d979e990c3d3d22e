/**
 * Accepts gliderlabs/registrator command lines: single-dash options followed by a registry URI, such as `-ip 10.0.0.7
 * etcd://10.0.0.5:2379/services`.
 */
import { UsageError } from '../../../core/util/usage-error.ts';

export interface RegistryUri {
  readonly endpoints?: string[];
  readonly prefix?: string;
  readonly layout?: string[];
}

/** Maps each gliderlabs/registrator option to this agent's flag, and records whether it takes a value. */
export const GLIDERLABS_OPTIONS: Readonly<
  Record<string, { readonly flag?: string; readonly value: boolean; readonly before?: string }>
> = {
  ip: { flag: '--ip', value: true },
  internal: { flag: '--internal', value: false },
  explicit: { flag: '--explicit', value: false },
  useIpFromLabel: { flag: '--address', value: true, before: 'label:' },
  ttl: { flag: '--ttl', value: true },
  tags: { flag: '--tags', value: true },
  resync: { flag: '--resync', value: true },
  deregister: { flag: '--deregister', value: true },
  cleanup: { flag: '--cleanup', value: false },
  // Ignored, because the agent always renews its keys and retries.
  'ttl-refresh': { value: true },
  'retry-attempts': { value: true },
  'retry-interval': { value: true },
};

/** Translates gliderlabs/registrator options to this agent's flags. Leaves a wrapped command's arguments unchanged. */
export function translateLegacyFlags(argv: readonly string[]): string[] {
  const args: string[] = [];
  for (let at = 0; at < argv.length; at++) {
    const arg = argv[at]!;
    if (arg === '--' || arg === 'exec') return [...args, ...argv.slice(at)];
    const [, name = '', inlineValue] = /^--?([a-zA-Z-]+)(?:=(.*))?$/s.exec(arg) ?? [];
    const option = Object.hasOwn(GLIDERLABS_OPTIONS, name) ? GLIDERLABS_OPTIONS[name] : undefined;
    // Flags common to both agents need no translation.
    if (option === undefined || (option.value && arg.startsWith(`--${option.flag?.slice(2)}`))) {
      // Go programs accept a single dash for any flag.
      args.push(/^-[a-zA-Z]{2}/.test(arg) ? `-${arg}` : arg);
      continue;
    }
    const value = option.value ? (inlineValue ?? argv[++at]) : undefined;
    // In gliderlabs/registrator, 0 disables an interval. Here, it selects the default.
    if (option.flag === undefined || value === '0' || inlineValue === 'false') continue;
    args.push(option.flag, ...(value === undefined ? [] : [`${option.before ?? ''}${value}`]));
  }
  return args;
}

/** @throws UsageError if the registry is unsupported */
export function parseRegistryUri(text: string): RegistryUri {
  const scheme = /^([a-z0-9-]+):\/\//.exec(text)?.[1];
  const url = URL.canParse(text) ? new URL(text) : undefined;
  const endpoints = [url?.host || '127.0.0.1:2379'];
  if (scheme === 'redis' || scheme === 'rediss') return { endpoints: [text] };
  if (scheme === 'etcd') return { endpoints, prefix: url?.pathname || '/' };
  const domain = url?.pathname.replaceAll('/', '') ?? '';
  if (scheme === 'skydns2' && domain !== '') return { endpoints, layout: [`skydns:${domain}`] };
  const advice = scheme?.startsWith('consul')
    ? '; to replace Consul, use --endpoints HOST:PORT --layout json, which stores tags, attributes and health status'
    : '';
  throw new UsageError(
    `unsupported registry ${JSON.stringify(text)}: expected etcd://HOST:PORT/PREFIX, skydns2://HOST:PORT/DOMAIN or ` +
      `redis://HOST:PORT${advice}`,
  );
}
