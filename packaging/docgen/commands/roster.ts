/** The page for `roster` and the subcommands that have no page of their own. */

import { DEV_HELP, ROSTER_HELP } from '../../../cli/help.ts';
import { clientFlags } from '../../../cli/init/client.ts';
import { INIT_HELP } from '../../../cli/init/command.ts';
import { rendererFlags } from '../../../cli/init/proxy.ts';
import { standaloneFlags } from '../../../cli/init/standalone-unit.ts';
import type { FlagTable } from '../../../lib/flags/table.ts';
import { CONFIG_HELP } from '../../../server/programs/config.ts';
import { CONVERT_HELP, convertFlags } from '../../../server/programs/convert.ts';
import { PROXY_HELP } from '../../../server/programs/grpc-proxy/command.ts';
import { proxyFlags } from '../../../server/programs/grpc-proxy/flags.ts';
import { JOIN_HELP, joinFlags } from '../../../server/programs/join/command.ts';
import { RECOVER_HELP, recoverFlags } from '../../../server/programs/recover.ts';
import { memberFlags } from '../../../server/programs/setup/member-setup.ts';
import { serviceFlags } from '../../../server/programs/setup/services.ts';
import { restoreFlags, SNAPSHOT_HELP, statusFlags } from '../../../server/programs/snapshot/snapshot.ts';
import { GATEWAY_HELP } from '../../../server/programs/tcp-gateway/command.ts';
import { gatewayFlags } from '../../../server/programs/tcp-gateway/flags.ts';
import { TLS_HELP } from '../../../server/programs/tls/command.ts';
import { certificateFlags, revokeFlags } from '../../../server/programs/tls/flags.ts';
import type { CommandDoc, CommandPage } from './command.ts';
import { readFlagTable } from './flag-table.ts';
import { readProse, readUsage } from './help-text.ts';
import { readServe } from './serve.ts';

const INTRODUCTION = `The commands and flags of \`roster\` that run, set up and repair cluster members. The [agent](agent.md), the
[renderer](renderer.md) and [\`roster exec\`](exec.md) have their own pages.

Flags use Go's syntax: \`--name value\`, \`--name=value\` or \`-name value\`. A flag without an argument is a boolean; turn it off with
\`--name=false\`. \`roster --data-dir DIR\`, without a command, runs \`roster serve\`. \`roster help COMMAND\` prints a command's help.`;

export function readRosterPage(): CommandPage {
  const serve = readServe(readSummary('serve'));
  const commands = [
    serve,
    { ...readCommand('config check', CONFIG_HELP), groups: serve.groups, sharesFlagsWith: serve },
    readCommand('dev', DEV_HELP),
    ...readInit(),
    readCommand('join', JOIN_HELP, joinFlags),
    ...readTls(),
    readCommand('snapshot', SNAPSHOT_HELP),
    readSubcommand('snapshot status', 'verify a snapshot and print its hash and revision', SNAPSHOT_HELP, statusFlags),
    readSubcommand('snapshot restore', 'create a data directory from a snapshot', SNAPSHOT_HELP, restoreFlags),
    readCommand('convert', CONVERT_HELP, convertFlags),
    readCommand('recover', RECOVER_HELP, recoverFlags),
    readCommand('gateway start', GATEWAY_HELP, gatewayFlags),
    readCommand('grpc-proxy start', PROXY_HELP, proxyFlags),
    { name: 'roster version', usage: ['roster version'], summary: readSummary('version'), groups: [] },
  ];
  return { name: 'roster', title: 'Server commands', introduction: INTRODUCTION, commands };
}

/** Returns a command's line from `roster --help`. */
export function readSummary(word: string): string {
  const summary = new RegExp(`^ {2}${word} +(.*(?:\\n {3,}.*)*)`, 'm').exec(ROSTER_HELP)?.[1];
  if (summary === undefined) throw new Error(`roster --help does not list ${word}`);
  return summary.replace(/\s+/g, ' ');
}

function readCommand(words: string, help: string, table: FlagTable = {}): CommandDoc {
  return { ...readSubcommand(words, readSummary(words.split(' ')[0]!), help, table), details: readProse(help) };
}

/** For a command that shares its help text with its parent. */
function readSubcommand(words: string, summary: string, help: string, table: FlagTable): CommandDoc {
  const name = `roster ${words}`;
  return { name, usage: readUsage(help, name), summary, groups: [{ flags: readFlagTable(table) }] };
}

function readInit(): CommandDoc[] {
  const init = readCommand('init', INIT_HELP, standaloneFlags);
  const agentFlags = { ...clientFlags, ...serviceFlags };
  const { 'no-docker': _noDocker, api: _api, ...otherFlags } = agentFlags;
  return [
    {
      ...init,
      usage: ['roster init [flags]', ...init.usage],
      groups: [{ ...init.groups[0]!, title: 'Flags without a subcommand' }],
    },
    readSubcommand('init member', 'configure this host as a member of a new cluster', INIT_HELP, memberFlags),
    readSubcommand('init agent', 'connect the packaged agent to a cluster', INIT_HELP, agentFlags),
    readSubcommand('init renderer', 'connect the packaged renderer to a cluster', INIT_HELP, {
      ...otherFlags,
      ...rendererFlags,
    }),
    readSubcommand('init backup', 'connect the packaged backup timer to a cluster', INIT_HELP, otherFlags),
  ];
}

function readTls(): CommandDoc[] {
  const tls = readCommand('tls', TLS_HELP, certificateFlags);
  const subcommands = Object.entries({
    ca: 'create the certificate authorities for the client port and the peer port',
    member: 'issue certificates for members, valid for the given addresses',
    client: 'issue a client certificate for each user',
    renew: 'reissue the named certificates, or all of them',
    rotate: 'start or finish replacing the certificate authorities',
  }).map(([word, summary]) => readSubcommand(`tls ${word}`, summary, TLS_HELP, certificateFlags));
  const revoke = readSubcommand(
    'tls revoke',
    'make the cluster reject the client certificates issued to each user so far',
    TLS_HELP,
    revokeFlags,
  );
  return [tls, ...subcommands.map((command) => ({ ...command, sharesFlagsWith: tls })), revoke];
}
