/** Defines the `node` subcommands and their flags. */
import type { Command } from 'commander';
import type { Context } from '../../context/context.ts';
import type { ChangeFlags } from './change.ts';
import {
  addSubcommand,
  addWaitFlags,
  forceOption,
  LAST_INSTANCE_HELP,
  minRemainingOption,
  RENDERED_HELP,
  UNCONFIRMED_HELP,
} from './flags.ts';
import { forgetNode } from './forget-node.ts';
import { drainInstances, listNodes, resumeInstances } from './nodes.ts';
import type { PrefixFlags } from './read-fleet.ts';
import { type RevokeFlags, revokeNode } from './revoke-node.ts';

export function addNodeCommand(program: Command, context: Context): void {
  const node = program.command('node').description('Lists, drains and resumes the hosts of agents and renderers');
  addSubcommand(
    node,
    'list',
    'Lists nodes with their versions and status',
    'A node that vanished stays listed as unreachable for up to three days. The\nstatus is unknown if the node does not report itself.\nExits with code 0 whatever the status.',
  ).action((flags: PrefixFlags) => listNodes(context, flags));
  addWaitFlags(
    addSubcommand(
      node,
      'drain <name>',
      'Drains a node until it is resumed, including instances that start later',
      `Instances in maintenance stay in maintenance.\n${LAST_INSTANCE_HELP}\n${UNCONFIRMED_HELP}\n${RENDERED_HELP}\n\nExample:\n  $ rosterctl node drain app-2 -m "kernel upgrade" --wait`,
    ),
  )
    .addOption(minRemainingOption())
    .addOption(forceOption())
    .action((name: string, flags: ChangeFlags) => drainInstances(context, name, flags));
  addSubcommand(
    node,
    'resume <name>',
    'Ends the drain of a node',
    `A maintenance or a "service drain" of its instances stays in effect.\n${UNCONFIRMED_HELP}`,
  ).action((name: string, flags: ChangeFlags) => resumeInstances(context, name, flags));
  addSubcommand(
    node,
    'revoke <name>',
    "Revokes an enrolled node's credentials and removes its instances",
    'Covers all programs of the node, and ends the holds of its instances. The name\ncannot enroll again until "rosterctl node forget". Requires the root role.',
  )
    .option('--force', 'revoke even if the name is unknown, or if hosts of different pools use it')
    .action((name: string, flags: RevokeFlags) => revokeNode(context, name, flags));
  node
    .command('forget <name>')
    .description('Removes the records and overrides of an unreachable or stopped node')
    .addHelpText(
      'after',
      '\nDrains, maintenance and weights stay while the node has a running agent or a\nregistered instance. Held instances stay; release them with\n"rosterctl service forget". Exits with code 1 if there is nothing to remove.\n\nAlso lets a revoked name enroll again. Its old credentials stay revoked.',
    )
    .action((name: string) => forgetNode(context, name));
}
