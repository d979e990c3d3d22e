/** `roster init`: writes the settings for a service on this host. */
import { UsageError } from '../../core/util/usage-error.ts';
import { describeFlags } from '../../lib/flags/help.ts';
import { memberFlags } from '../../server/programs/setup/member-setup.ts';
import { serviceFlags } from '../../server/programs/setup/services.ts';
import { clientFlags, initClient } from './client.ts';
import { initMember } from './member.ts';
import { rendererFlags } from './proxy.ts';
import { initStandaloneUnit, type Prompt, standaloneUnitFlags } from './standalone-unit.ts';

export const INIT_HELP = `usage: roster init member [flags]
       roster init agent|renderer|backup --join-file FILE [flags]
       roster init agent --endpoints LIST [flags]
       roster init renderer --endpoints LIST [flags]
       roster init renderer --proxy nginx|haproxy|caddy [flags]
       roster init backup --endpoints LIST [flags]

Configures a packaged service in /etc/default, keeping unrelated settings, and
prints the command to start it. To create a cluster, run this on each member:

  roster init member --tls DIR --members a=10.0.0.1,b=10.0.0.2,c=10.0.0.3

With --tls, a new cluster starts with authentication enabled, and root logs in
by certificate. To add a member to a running cluster, use roster join.

The agent (roster registrator) registers this host's services. The renderer
(roster confd) keeps configuration files up to date, and with --proxy makes this
host a load balancer. To enroll either with a join token, pass --join-file.

With --acme-email, a new --proxy also gets --https-redirect.

Flags for all services:
${describeFlags(serviceFlags)}

Flags for a member:
${describeFlags(Object.fromEntries(Object.entries(memberFlags).filter(([name]) => !(name in serviceFlags))))}

Flags for the other services:
${describeFlags(clientFlags)}

Flags for the renderer:
${describeFlags(rendererFlags)}

Without a subcommand, generates a YAML file and a separate unit for a member
without TLS. In a terminal, prompts for the members unless --name, --address,
or --members is set.

Flags without a subcommand:
${describeFlags(standaloneUnitFlags)}
`;

/** Returns the command's standard output. Rejects with a UsageError or RosterError. */
export async function runInit(args: readonly string[], ask?: Prompt): Promise<string> {
  if (args.some((arg) => /^--?(?:help|h)$/.test(arg))) return INIT_HELP;
  const [role = '-', ...rest] = args;
  if (role === 'member') return initMember(rest);
  if (role === 'agent' || role === 'renderer' || role === 'backup') return initClient(role, rest);
  const needsRole = args.some((arg) => /^--?(?:tls|endpoints|join-file|output|proxy)(?:=|$)/.test(arg));
  if (role.startsWith('-') && !needsRole) return initStandaloneUnit(args, ask);
  throw new UsageError('expected member, agent, renderer or backup after roster init');
}
