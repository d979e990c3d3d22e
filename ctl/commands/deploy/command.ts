/** Defines the `deploy` command. */
import type { Command } from 'commander';
import { formatDuration } from '../../../lib/flags/duration.ts';
import type { Context } from '../../context/context.ts';
import { unsupportedFormatError } from '../../output/print.ts';
import { parseCount } from '../services/flags.ts';
import { createTimeoutOption, WAIT_TIMEOUT_MS } from '../services/wait-until.ts';
import { type DeployFlags, Deployment } from './deployment.ts';

const HELP = `
Run it in the project directory, or set COMPOSE_FILE. It starts new containers
next to the old ones, and compares how both answer real requests. It then
drains and removes the old ones. If the new ones are clearly worse, it removes
them instead, and exits with code 1. After an interruption, run it again.

Example:
  $ docker compose pull web
  $ rosterctl deploy web`;

export function addDeployCommand(program: Command, context: Context): void {
  program
    .command('deploy <service>')
    .description('Replaces the containers of a Compose service on this host')
    .option('--replicas <count>', 'how many containers to start (default: as in the Compose file)', parseCount)
    .addOption(
      createTimeoutOption(`how long they may take to become healthy (default: ${formatDuration(WAIT_TIMEOUT_MS)})`),
    )
    .option('--drop-routes', 'allow the new containers to lack a route or a service name of the old ones')
    .option('--skip-analysis', 'rely on the health check alone')
    .addHelpText('after', HELP)
    .action((service: string, flags: DeployFlags) => {
      if (context.globals.format !== 'simple') throw unsupportedFormatError(context.globals.format);
      context.setDefaultReason('deploy');
      return new Deployment(context, service, flags).run();
    });
}
