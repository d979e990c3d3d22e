/**
 * Records which commands have drained an instance, so that each `resume` undoes only its own drain, and so that the
 * instance's agent can tell when a drain has ended. The override cannot store this, because agents reject
 * additional fields. The override alone decides whether a drain is in effect.
 */
import { isString, parseObjectOrEmpty } from '../json.ts';
import { type InstanceDefinition, readNodeFromId } from './instance.ts';
import type { OverrideState } from './override.ts';

/** Followed by `<name>/<id>`. */
export const DRAINS_PREFIX = '/_roster/drains/';

/** Replaces the record of an ended container drain, so that `resume` knows the ID even if no instance has it. */
export const ENDED_DRAIN_RECORD = '{}';

/** The reasons why an instance is out of service. */
export interface DrainReasons {
  readonly isMaintenance?: boolean | undefined;
  readonly isServiceDrain?: boolean | undefined;
  /** The ID of the container that the service drain is limited to. Undefined if it lasts until it is resumed. */
  readonly container?: string | undefined;
  /** The node whose drain includes the instance. */
  readonly node?: string | undefined;
}

interface StoredOverride {
  readonly state: OverrideState | undefined;
  readonly createRevision: number;
  readonly modRevision: number;
}

interface StoredDrain {
  readonly value: string;
  readonly modRevision: number;
}

export function toOverrideState({ isMaintenance, isServiceDrain, node }: DrainReasons): OverrideState | undefined {
  if (isMaintenance) return 'maintenance';
  return isServiceDrain || node !== undefined ? 'draining' : undefined;
}

/** Limits the drain to `container`, if given, but never shortens an earlier drain that lasts until it is resumed. */
export function addServiceDrain(before: DrainReasons, container: string | undefined): DrainReasons {
  const isLasting = before.isServiceDrain && before.container === undefined;
  return { ...before, isServiceDrain: true, container: isLasting ? undefined : container };
}

/**
 * Returns the reasons that remain for the instance that now has the ID, or `reasons` itself if none has ended. A
 * container's drain ends last, because the `resume` that was meant for it would otherwise undo one of the others.
 */
export function dropEndedDrains(
  reasons: DrainReasons,
  instance: Pick<InstanceDefinition, 'id' | 'node' | 'container'>,
): DrainReasons {
  const hasMoved = reasons.node !== undefined && hasLeftNode(instance, reasons.node);
  const remaining = hasMoved ? { ...reasons, node: undefined } : reasons;
  const { container, isMaintenance, node } = remaining;
  const isReplaced = container !== undefined && instance.container !== undefined && instance.container !== container;
  return isReplaced && !isMaintenance && node === undefined ? {} : remaining;
}

/** `drained` is a node, a Kubernetes cluster, or `<cluster>/<node>`. An instance whose node is unknown has not left. */
function hasLeftNode({ id, node }: Pick<InstanceDefinition, 'id' | 'node'>, drained: string): boolean {
  // A Kubernetes ID starts with the cluster, which also stands in for an unknown node.
  const owner = readNodeFromId(id);
  return node !== undefined && node !== owner && ![node, owner, `${owner}/${node}`].includes(drained);
}

/**
 * Other clients change only the override, so it takes precedence over a record that conflicts with it or predates it.
 * They may also have resumed and drained the instance again, so `container` counts only if the record was written last.
 */
export function parseDrainReasons(override: StoredOverride, record: StoredDrain | undefined): DrainReasons {
  const { state, createRevision, modRevision } = override;
  const { state: recorded, service, container, node } = parseObjectOrEmpty(record?.value ?? '{}');
  const isMaintenance = state === 'maintenance';
  if (state === undefined || record === undefined || recorded !== state || record.modRevision < createRevision)
    return { isMaintenance, isServiceDrain: state === 'draining' };
  return {
    isMaintenance,
    isServiceDrain: service === true,
    container: service === true && isString(container) && record.modRevision >= modRevision ? container : undefined,
    node: isString(node) ? node : undefined,
  };
}

/** Returns the ID of the container that a record limits its drain to, whether or not that drain is in effect. */
export function parseDrainedContainer(text: string): string | undefined {
  const { container } = parseObjectOrEmpty(text);
  return isString(container) ? container : undefined;
}

/** Returns undefined if the override alone is sufficient. */
export function serializeDrainReasons(reasons: DrainReasons): string | undefined {
  const { isMaintenance, isServiceDrain, container, node } = reasons;
  if (node === undefined && container === undefined && !(isMaintenance && isServiceDrain)) return undefined;
  return JSON.stringify({ state: toOverrideState(reasons), service: isServiceDrain || undefined, container, node });
}
