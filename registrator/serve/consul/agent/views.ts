/** Converts this agent's services and checks to the JSON format of Consul's agent API. */

import type { Context } from 'hono';
import { toTaggedAddressesView } from '../../../../model/fleet/consul-views.ts';
import { type CheckResult, type CheckStatus, findWorstStatus } from '../../../../model/services/check-result.ts';
import {
  computeConsulStatus,
  listStateChecks,
  resolveConsulAddress,
  resolveConsulId,
  resolveConsulMeta,
} from '../../../../model/services/consul-view.ts';
import { parseWeightAttribute } from '../../../../model/services/instance.ts';
import type { AgentService } from '../../../service/service.ts';
import type { RegisteredService } from '../../../sources/api/registrations.ts';
import { viewCheck, viewService } from '../../http/check-output.ts';
import { toHostCheckView } from '../protocol/views.ts';

/** A service on this agent. `registered` is undefined for containers and services from native files. */
export interface LocalService {
  readonly service: AgentService;
  readonly registered: RegisteredService | undefined;
}

export function toAgentServiceView({ service }: LocalService, datacenter: string): object {
  return {
    ID: resolveConsulId(service),
    Service: service.name,
    Tags: service.tags,
    Meta: resolveConsulMeta(service),
    Port: service.port,
    Address: resolveConsulAddress(service),
    TaggedAddresses: toTaggedAddressesView(service.addresses),
    Weights: { Passing: parseWeightAttribute(service.attrs), Warning: service.consul?.warningWeight ?? 1 },
    EnableTagOverride: service.consul?.enableTagOverride ?? false,
    Datacenter: datacenter,
  };
}

/** Unlike the catalog's checks, these include the latest output. */
export function toCheckViews(
  context: Context,
  { service, registered }: LocalService,
  node: string,
): { readonly CheckID: string }[] {
  const owner = { ServiceID: resolveConsulId(service), ServiceName: service.name, ServiceTags: service.tags };
  const checks = [
    ...(registered?.checks ?? []).map(({ result }) => result),
    ...buildStateChecks(viewService(context, service)),
  ];
  return checks.map((check) => ({ ...toHostCheckView(node, viewCheck(context, check)), ...owner }));
}

export function aggregateStatus({ service, registered }: LocalService): CheckStatus | 'maintenance' {
  if (service.state === 'maintenance') return 'maintenance';
  const warning = (registered?.checks ?? []).filter(({ status }) => status === 'warning');
  return findWorstStatus([{ status: computeConsulStatus(service) }, ...warning]);
}

function buildStateChecks(service: AgentService): CheckResult[] {
  const checks = listStateChecks(service, service.reason);
  if (service.delayedUntil !== undefined && service.state === 'failing') {
    return checks.map((check) => ({ ...check, output: service.failures?.[0]?.output ?? '' }));
  }
  // Without Consul details, a failing check is indistinguishable from flap damping.
  return checks.filter(({ type }) => service.consul !== undefined || type === 'maintenance');
}
