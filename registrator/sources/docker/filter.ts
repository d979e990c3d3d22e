/** Filters containers by label, name, image or network. */
import type { ContainerInspect } from '../../../lib/docker/engine.ts';

export interface ContainerFilter {
  readonly kind: 'label' | 'name' | 'image' | 'network';
  /** The filter as written, for messages. */
  readonly text: string;
  readonly pattern: RegExp;
}

/**
 * Parses `name:web-*`, `label:tier=front`, `label:public`, `image:acme/*` or `network:edge`. `*` matches any string.
 * @throws Error describing the expected syntax
 */
export function parseFilter(text: string): ContainerFilter {
  const [, kind, glob] = /^(label|name|image|network):(.+)$/.exec(text) ?? [];
  if (kind === undefined)
    throw new Error('Expected label:, name:, image: or network: followed by a pattern, such as "name:web-*".');
  const source = glob!
    .split('*')
    .map((part) => part.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&'))
    .join('.*');
  return { kind: kind as ContainerFilter['kind'], text, pattern: new RegExp(`^${source}$`, 's') };
}

/** Returns why the filters exclude a container, or undefined if they do not. */
export function findExclusionReason(
  container: ContainerInspect,
  { include, exclude }: { include: readonly ContainerFilter[]; exclude: readonly ContainerFilter[] },
): string | undefined {
  const excluded = exclude.find((filter) => matches(container, filter));
  if (excluded !== undefined) return `it matches --exclude ${excluded.text}`;
  if (include.length === 0 || include.some((filter) => matches(container, filter))) return undefined;
  return `it does not match any --include filter (${include.map(({ text }) => text).join(', ')})`;
}

function matches(container: ContainerInspect, { kind, pattern }: ContainerFilter): boolean {
  const labels = Object.entries(container.Config.Labels ?? {}).flatMap(([name, value]) => [name, `${name}=${value}`]);
  const candidates = {
    label: () => labels,
    name: () => [container.Name.replace(/^\//, '')],
    image: () => [container.Config.Image ?? ''],
    network: () => Object.keys(container.NetworkSettings?.Networks ?? {}),
  }[kind]();
  return candidates.some((text) => pattern.test(text));
}
