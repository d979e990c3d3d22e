/** Validates the fields with which a resource opts in to rolling restarts. */
import { basename } from 'node:path';
import { findReservedPrefix } from '../../model/prefixes.ts';
import { DEFAULT_POLICY, isUnlimited, type RolloutPolicy } from '../../model/rollouts/policy.ts';
import type { SharedFields } from './resource-fields.ts';

export interface RolloutSettings {
  readonly group: string;
  readonly policy: RolloutPolicy;
}

interface Template {
  readonly file: string;
  readonly scopes: readonly string[];
  readonly forEach: string | undefined;
}

const RELOAD_ACTION_FIELDS = ['reload_cmd', 'reload_url', 'reload_pid_file', 'reload_container', 'exec_cmd'] as const;

/** Throws an error prefixed with the field name. Appends to `warnings`. */
export function parseRolloutSettings(
  fields: SharedFields,
  templates: readonly Template[],
  warnings: string[],
): RolloutSettings | undefined {
  const { max_parallel: maxParallel, min_healthy: minHealthyMs = DEFAULT_POLICY.minHealthyMs } = fields;
  if (maxParallel === undefined) {
    const field = (['min_available', 'min_healthy', 'rollout_group'] as const).find(
      (name) => fields[name] !== undefined,
    );
    if (field !== undefined) throw new Error(`${field}: requires max_parallel`);
    return undefined;
  }
  if (isUnlimited(maxParallel)) {
    if (fields.min_available) throw new Error('min_available: cannot be combined with max_parallel = "100%"');
    return undefined;
  }
  if (RELOAD_ACTION_FIELDS.every((name) => fields[name] === undefined))
    throw new Error('max_parallel: requires a reload method, such as reload_cmd');
  if (templates.some(({ forEach }) => forEach !== undefined))
    throw new Error('max_parallel: cannot be combined with for_each');
  const scopes = templates.flatMap((template) => template.scopes);
  if (scopes.length === 0 || scopes.some((scope) => findReservedPrefix(`${scope}/`) !== undefined))
    throw new Error('max_parallel: requires keys that name the configuration, such as ["/config/web"], and not "/"');
  if ((fields.probe_cmd ?? fields.exec_cmd ?? fields.confirm_reload) === undefined)
    warnings.push('max_parallel: without probe_cmd, a service that fails after its reload does not halt the rollout');
  const group = fields.rollout_group ?? basename(templates[0]!.file, '.toml');
  const healthCheck = fields.probe_cmd === undefined ? undefined : 'probe_cmd';
  const policy = { ...DEFAULT_POLICY, maxParallel, minAvailable: fields.min_available, minHealthyMs, healthCheck };
  return { group, policy };
}
