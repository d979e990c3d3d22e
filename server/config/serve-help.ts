/** `roster serve --help`: describes all flags, in etcd's groups. */
import { describeFlag, VALUES_HELP, wrapped } from '../../lib/flags/help.ts';
import type { FlagTable } from '../../lib/flags/table.ts';
import { ignoredFlags } from './ignored-flags.ts';
import { olderFlags } from './older-flags.ts';
import { serveFlags } from './serve-flags.ts';

/** The first pattern that matches a name determines its group. All other flags are in the group Member. */
const GROUPS: readonly (readonly [title: string, names: RegExp])[] = [
  ['Clustering', /^(?:initial-(?!election)|advertise-|discovery|strict-|pre-vote$|auto-compaction|max-learners$)/],
  ['Security', /cert|key-file|ca-file|crl|tls|^cipher|^cors$|^host-whitelist$|san-verification/],
  ['Auth', /^(?:auth-token|bcrypt-cost)/],
  ['Monitoring', /^(?:metrics|listen-metrics|enable-pprof)/],
  ['Logging', /^(?:log|warning-)/],
  ['Features', /corrupt|^watch-|^feature-gates$|^snapshot-catchup|^quota-(?:manual|compaction)/],
  ['Unsafe', /^force-new-cluster$/],
];
const MEMBER = 'Member';
const INTRODUCTION = `usage: roster serve [flags]

Runs one member of the store. Without flags, it is a cluster of one member that
serves only this machine and keeps its data in default.etcd. For other machines:

  roster serve --data-dir /var/lib/roster \\
    --listen-client-urls http://10.0.0.1:2379 \\
    --advertise-client-urls http://10.0.0.1:2379

Each flag can also be set by a variable: --data-dir by ETCD_DATA_DIR. The
flag overrides the variable. To see which values are in force, and where they
come from, run roster config check with the same flags.

URLs are http://host:port, https://host:port, or unix:///path and unixs:///path
for a unix socket without and with TLS.
${VALUES_HELP}`;

const FILES = `Configuration files:
  --config-file ''
        YAML file with the names of flags as keys, like etcd's; all other flags
        and all variables are then ignored
  --env-file ''
        file with lines like ETCD_NAME="a"; flags and variables override it
`;

export function serveHelp(): string {
  const groups = groupsOf(serveFlags).map(([title, flags]) => `${title}:\n${flags.join('\n')}\n`);
  const names = (table: object) =>
    `${wrapped(
      Object.keys(table).map((name) => `--${name}`),
      2,
    )}\n`;
  return [
    INTRODUCTION,
    FILES,
    ...groups,
    `Flags of etcd that are accepted and have no effect:\n${names(ignoredFlags)}`,
    `Names of older etcd versions that are still accepted:\n${names(olderFlags)}`,
  ].join('\n');
}

function groupsOf(table: FlagTable): [string, string[]][] {
  const groups = new Map<string, string[]>([MEMBER, ...GROUPS.map(([title]) => title)].map((title) => [title, []]));
  for (const [name, flag] of Object.entries(table)) {
    const title = GROUPS.find(([, names]) => names.test(name))?.[0] ?? MEMBER;
    groups.get(title)!.push(describeFlag(name, flag));
  }
  return [...groups].filter(([, flags]) => flags.length > 0);
}
