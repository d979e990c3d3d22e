/** `roster serve --help`: describes all flags, grouped as in etcd. */
import { describeFlags, VALUES_HELP, wrapWords } from '../../lib/flags/help.ts';
import type { FlagTable } from '../../lib/flags/table.ts';
import { literal } from '../../lib/flags/values.ts';
import { ignoredFlags } from './ignored-flags.ts';
import { legacyFlags } from './legacy-flags.ts';
import { serveFlags } from './serve-flags.ts';

/** A flag belongs to the first group whose pattern matches its name. Unmatched flags go in the Member group. */
const GROUPS: readonly (readonly [title: string, names: RegExp])[] = [
  ['Clustering', /^(?:initial-(?!election)|advertise-|discovery|strict-|pre-vote$|auto-compaction|max-learners$)/],
  ['Security', /cert|key-file|ca-file|crl|tls|^cipher|^cors$|^host-whitelist$|san-verification/],
  ['Auth', /^(?:auth-token|bcrypt-cost)/],
  ['Monitoring', /^(?:metrics|listen-metrics|enable-pprof)/],
  ['Logging', /^(?:log|warning-)/],
  ['Features', /corrupt|^watch-|^feature-gates$|^snapshot-catchup|^quota-(?:manual|compaction)/],
  ['Unsafe', /^force-new-cluster$/],
];
const MEMBER_GROUP = 'Member';
export const SERVE_INTRODUCTION = `usage: roster serve [flags]

Runs a cluster member. Without flags, starts a single-member cluster on
localhost and stores its data in default.etcd. To accept remote clients:

  roster serve --data-dir /var/lib/roster \\
    --listen-client-urls http://10.0.0.1:2379 \\
    --advertise-client-urls http://10.0.0.1:2379

Every flag except --env-file has an environment variable, such as ETCD_DATA_DIR
for --data-dir. Flags take precedence. To see the effective values and their
sources, run roster config check with the same flags.

URLs have the form http://host:port or https://host:port. For a Unix socket, use
unix:///path, or unixs:///path with TLS.
${VALUES_HELP}`;

const FILE_FLAGS: FlagTable = {
  'config-file': literal(
    '',
    "YAML file keyed by flag name, in etcd's format; if set, all other flags and environment variables are ignored",
  ),
  'env-file': literal('', 'file with lines such as ETCD_NAME="a"; flags and environment variables take precedence'),
};

export function formatServeHelp(): string {
  const groups = groupServeFlags().map(([title, flags]) => `${title}:\n${describeFlags(flags)}\n`);
  const formatNames = (table: object) =>
    `${wrapWords(
      Object.keys(table).map((name) => `--${name}`),
      2,
    )}\n`;
  return [
    SERVE_INTRODUCTION,
    ...groups,
    `etcd flags that are accepted but have no effect:\n${formatNames(ignoredFlags)}`,
    `Flag names from older etcd versions that are still accepted:\n${formatNames(legacyFlags)}`,
  ].join('\n');
}

export function groupServeFlags(): [title: string, flags: FlagTable][] {
  const findGroup = (name: string): string => GROUPS.find(([, names]) => names.test(name))?.[0] ?? MEMBER_GROUP;
  const groups = [MEMBER_GROUP, ...GROUPS.map(([title]) => title)].map((title): [string, FlagTable] => [
    title,
    Object.fromEntries(Object.entries(serveFlags).filter(([name]) => findGroup(name) === title)),
  ]);
  return [['Configuration files', FILE_FLAGS], ...groups];
}
