/** A check's command and output may quote secrets, so only callers on this host see them. */
import type { Context } from 'hono';
import { type CheckResult, hideCommandOutput } from '../../../model/services/check-result.ts';
import type { AgentService } from '../../service/service.ts';
import { isLocal } from './trust.ts';

/** Returns the service as the caller may see it. */
export function viewService(context: Context, service: AgentService): AgentService {
  if (isLocal(context)) return service;
  const { failures, consul, host } = service;
  return {
    ...service,
    ...(failures && { failures: failures.map((failure) => ({ ...failure, output: '' })) }),
    ...(consul && { consul: { ...consul, checks: consul.checks.map(hideCommandOutput) } }),
    ...(host && { host: { ...host, checks: host.checks.map(hideCommandOutput) } }),
  };
}

export function viewCheck(context: Context, check: CheckResult): CheckResult {
  return isLocal(context) ? check : hideCommandOutput(check);
}
