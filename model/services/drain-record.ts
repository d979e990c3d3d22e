/**
 * Records which commands have drained an instance, so that each `resume` undoes only its own drain. The override cannot
 * store this, because version 0.2.0 agents reject additional fields.
 */
import { isString, parseObjectOrEmpty } from '../json.ts';
import { type InstanceDefinition, readNodeFromId } from './instance.ts';
import type { OverrideState } from './override.ts';

/** Followed by `<name>/<id>`. */
export const DRAINS_PREFIX = '/_roster/drains/';

/** The reasons why an instance is out of service. */
export interface DrainReasons {
  readonly isMaintenance?: boolean | undefined;
  readonly isServiceDrain?: boolean | undefined;
  /** The node whose drain includes the instance. */
  readonly node?: string | undefined;
}

export function toOverrideState({ isMaintenance, isServiceDrain, node }: DrainReasons): OverrideState | undefined {
  if (isMaintenance) return 'maintenance';
  return isServiceDrain || node !== undefined ? 'draining' : undefined;
}

/** `drained` is a node, a Kubernetes cluster, or `<cluster>/<node>`. An instance whose node is unknown has not left. */
export function hasLeftNode({ id, node }: Pick<InstanceDefinition, 'id' | 'node'>, drained: string): boolean {
  // A Kubernetes ID starts with the cluster, which also stands in for an unknown node.
  const owner = readNodeFromId(id);
  return node !== undefined && node !== owner && ![node, owner, `${owner}/${node}`].includes(drained);
}

/**
 * The override's `state` takes precedence over a conflicting record, because other clients change only the override.
 */
export function parseDrainReasons(state: OverrideState | undefined, text = '{}'): DrainReasons {
  const { state: recorded, service, node } = parseObjectOrEmpty(text);
  const isMaintenance = state === 'maintenance';
  if (state === undefined || recorded !== state) return { isMaintenance, isServiceDrain: state === 'draining' };
  return { isMaintenance, isServiceDrain: service === true, node: isString(node) ? node : undefined };
}

/** Returns undefined if the override alone is sufficient. */
export function serializeDrainReasons(reasons: DrainReasons): string | undefined {
  const { isMaintenance, isServiceDrain, node } = reasons;
  if (node === undefined && !(isMaintenance && isServiceDrain)) return undefined;
  return JSON.stringify({ state: toOverrideState(reasons), service: isServiceDrain || undefined, node });
}
