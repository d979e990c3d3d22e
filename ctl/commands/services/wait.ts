/** The `service wait` command: blocks a deploy script until a service is healthy and, optionally, rendered. */
import { hasOnlyZeroWeights } from '../../../model/fleet/service-status.ts';
import type { Context } from '../../context/context.ts';
import { printText } from '../../output/columns.ts';
import { checkNames, formatQuantity, isJson } from './format.ts';
import type { FleetReadScope, PrefixFlags } from './read-fleet.ts';
import { describeAppliedFiles, evaluateFiles, filesToJson, listRenderedFiles } from './rendered-files.ts';
import { WAIT_TIMEOUT_MS, waitUntil } from './wait-until.ts';

export interface WaitFlags extends PrefixFlags {
  readonly healthy: number;
  readonly rendered?: boolean;
  readonly timeout?: number;
}

export async function waitForService(context: Context, name: string, flags: WaitFlags): Promise<void> {
  const json = isJson(context);
  checkNames(name);
  const scope: FleetReadScope = {
    prefix: flags.prefix,
    services: [name],
    required: flags.rendered ? ['instances', 'files', 'nodes'] : ['instances'],
    optional: ['failures', 'overrides'],
  };
  let healthy = 0;
  const describe = (): string => `${name} has ${formatQuantity(healthy, 'healthy instance')}`;
  const files = await waitUntil(context, scope, flags.timeout ?? WAIT_TIMEOUT_MS, (view) => {
    const { instances = [] } = view.services[0] ?? {};
    healthy = instances.filter(({ state, isOverridePending }) => state === 'up' && !isOverridePending).length;
    let pending: string | undefined;
    if (healthy < flags.healthy) pending = `${describe()}, expected at least ${flags.healthy}`;
    else if (flags.healthy > 0 && hasOnlyZeroWeights(instances)) pending = `${describe()}, but all weights are 0`;
    if (flags.rendered) return evaluateFiles(listRenderedFiles(view, name), [name], pending);
    return pending === undefined ? { state: 'done', result: [] } : { state: 'pending', reason: pending };
  });
  if (json) context.print(JSON.stringify({ service: name, healthy, files: filesToJson(files) }));
  else printText(context, [`${describe()}.`, ...describeAppliedFiles('Applied to', files)].join(' '));
}
