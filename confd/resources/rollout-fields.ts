/** Validates the fields that control a resource's rolling restarts. */
import { basename } from 'node:path';
import { findReservedPrefix } from '../../model/prefixes.ts';
import { DEFAULT_POLICY, isUnlimited, type RolloutPolicy } from '../../model/rollouts/policy.ts';
import type { SharedFields } from './resource-fields.ts';

export interface RolloutSettings {
  readonly group: string;
  readonly policy: RolloutPolicy;
  /** Set without `max_parallel`. The hosts then take turns only while render/default-pacing.ts allows it. */
  readonly isDefault: boolean;
}

interface Template {
  readonly file: string;
  readonly index: number;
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
  const { max_parallel: maxParallel = DEFAULT_POLICY.maxParallel } = fields;
  const { min_healthy: minHealthyMs = DEFAULT_POLICY.minHealthyMs } = fields;
  const isDefault = fields.max_parallel === undefined;
  const obstacle = findObstacle(fields, templates);
  const restartsProgram = Boolean(fields.exec_cmd) && fields.reload_signal === undefined;
  if (isDefault && (!restartsProgram || obstacle !== undefined)) {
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
  if (obstacle !== undefined) throw new Error(`max_parallel: ${obstacle}`);
  if ((fields.probe_cmd ?? fields.exec_cmd ?? fields.confirm_reload) === undefined)
    warnings.push('max_parallel: without probe_cmd, a service that fails after its reload does not halt the rollout');
  const { file, index } = templates[0]!;
  // The templates of one file can run different programs, which must not count each other as serving.
  const suffix = isDefault && index > 0 ? `-${index + 1}` : '';
  const group = fields.rollout_group ?? basename(file, '.toml') + suffix;
  const healthCheck = fields.probe_cmd === undefined ? undefined : 'probe_cmd';
  const policy = { ...DEFAULT_POLICY, maxParallel, minAvailable: fields.min_available, minHealthyMs, healthCheck };
  return { group, policy, isDefault };
}

/** Returns why the resource cannot take turns, if it cannot. */
function findObstacle(fields: SharedFields, templates: readonly Template[]): string | undefined {
  if (RELOAD_ACTION_FIELDS.every((name) => fields[name] === undefined))
    return 'requires a reload method, such as reload_cmd';
  if (templates.some(({ forEach }) => forEach !== undefined)) return 'cannot be combined with for_each';
  const scopes = templates.flatMap((template) => template.scopes);
  if (scopes.length === 0 || scopes.some((scope) => findReservedPrefix(`${scope}/`) !== undefined))
    return 'requires keys that name the configuration, such as ["/config/web"], and not "/"';
  return undefined;
}

/** Whether the resource sets `max_parallel`, and so demands turns. */
export const demandsTurns = ({ rollout }: { readonly rollout: RolloutSettings | undefined }): boolean =>
  rollout !== undefined && !rollout.isDefault;
