/** Converts this agent's services and checks to the JSON format of Consul's agent API. */
import { type CheckResult, type CheckStatus, worstStatus } from '../../../../model/services/check-result.ts';
import {
  consulAddressOf,
  consulIdOf,
  consulMetaOf,
  consulStatusOf,
  listStateChecks,
} from '../../../../model/services/consul-view.ts';
import { readWeightAttribute } from '../../../../model/services/instance.ts';
import type { Service } from '../../../service/service.ts';
import type { Registered } from '../../../sources/api/registrations.ts';
import { hostCheckView, taggedView } from '../protocol/views.ts';

/** A service on this agent. `registered` is undefined for containers and services from native files. */
export interface Known {
  readonly service: Service;
  readonly registered: Registered | undefined;
}

export function serviceView({ service }: Known, datacenter: string): object {
  return {
    ID: consulIdOf(service),
    Service: service.name,
    Tags: service.tags,
    Meta: consulMetaOf(service),
    Port: service.port,
    Address: consulAddressOf(service),
    TaggedAddresses: taggedView(service.addresses),
    Weights: { Passing: readWeightAttribute(service.attrs), Warning: service.consul?.warningWeight ?? 1 },
    EnableTagOverride: service.consul?.enableTagOverride ?? false,
    Datacenter: datacenter,
  };
}

/** Unlike the catalog's checks, these include the latest output. */
export function checkViews({ service, registered }: Known, node: string): { readonly CheckID: string }[] {
  const owner = { ServiceID: consulIdOf(service), ServiceName: service.name, ServiceTags: service.tags };
  const checks = [...(registered?.checks ?? []).map(({ result }) => result), ...stateChecks(service)];
  return checks.map((check) => ({ ...hostCheckView(node, check), ...owner }));
}

export function aggregatedStatus({ service, registered }: Known): CheckStatus | 'maintenance' {
  if (service.state === 'maintenance') return 'maintenance';
  const warning = (registered?.checks ?? []).filter(({ status }) => status === 'warning');
  return worstStatus([{ status: consulStatusOf(service) }, ...warning]);
}

function stateChecks(service: Service): CheckResult[] {
  const checks = listStateChecks(service, service.reason);
  if (service.delayedUntil !== undefined && service.state === 'failing') {
    return checks.map((check) => ({ ...check, output: service.failures?.[0]?.output ?? '' }));
  }
  // Without Consul details, a failing check is indistinguishable from flap damping.
  return checks.filter(({ type }) => service.consul !== undefined || type === 'maintenance');
}
