/** Tells the keeper of old workers which proxies a resource reloads. */
import type { RouteTable } from '../../model/routes/table.ts';
import type { KeptProxy } from '../reload/old-workers/keeper.ts';
import type { ProxyLocation } from '../reload/old-workers/processes.ts';
import type { ReloadSteps } from '../reload/reload.ts';
import type { Resource } from '../resources/template-resource.ts';

/** A resource without proxy settings is the user's own, and so are its workers. */
export function listKeptProxies({ templates, reload }: Resource, table: RouteTable | undefined): KeptProxy[] {
  return templates.flatMap(({ proxy }) => {
    const location = proxy && locateProxy(proxy.name, reload);
    if (proxy === undefined || location === undefined) return [];
    const longestMs = table?.routes.reduce((longest, { route }) => Math.max(longest, route.options?.timeoutMs ?? 0), 0);
    const routeTimeoutMs = longestMs && Math.min(longestMs, proxy.maxTimeoutMs);
    return { location, oldWorkerTimeoutMs: proxy.oldWorkerTimeoutMs, routeTimeoutMs };
  });
}

function locateProxy(name: string, { action, confirmation, haproxySocket }: ReloadSteps): ProxyLocation | undefined {
  if (name === 'haproxy') return haproxySocket === undefined ? undefined : { kind: name, socket: haproxySocket };
  if (name !== 'nginx') return undefined;
  if (confirmation?.kind === 'nginx' && confirmation.location.kind === 'pidFile')
    return { kind: name, pidFile: confirmation.location.path };
  return action?.kind === 'process' ? { kind: name, pidFile: action.pidFile } : undefined;
}
