/** The services and resources of a run, and their resource files. */
import type { Prng } from '../../../../core/util/prng.ts';

export interface ServiceSpec {
  readonly name: string;
  /**
   * `command` waits for the service, and `signal` does not. `restart` and `child-signal` are the two kinds of
   * `exec_cmd`.
   */
  readonly method: 'command' | 'signal' | 'restart' | 'child-signal';
  readonly confirmation: 'none' | 'status' | 'probe';
  /** Whether the service exits if it is signaled to load a bad file. */
  readonly isFragile: boolean;
}

export interface ResourceSpec {
  readonly name: string;
  readonly service: ServiceSpec;
  readonly shape: 'single' | 'together' | 'for_each';
  readonly check: 'none' | 'own' | 'top-level';
  readonly rollback: boolean;
  readonly minReloadSeconds: number;
  readonly takesTurns: boolean;
}

/** The options that a run may use, in addition to single files with their own checks. */
export const FEATURES = [
  'shared',
  'together',
  'for_each',
  'exec_cmd',
  'min_reload_interval',
  'max_parallel',
  'top-level',
  'no_rollback',
  'fragile',
] as const;
export type Feature = (typeof FEATURES)[number];

/** `invalid` content fails a check and a load. `rejected` content passes a check, and fails a load. */
export type Quality = 'good' | 'invalid' | 'rejected';

export const passesCheck = (content: string): boolean => !content.includes('invalid');
export const isLoadable = (content: string): boolean => !/invalid|rejected/.test(content);

/** Whether the renderer learns that the service has failed to load its files. */
export const reportsFailures = ({ method, confirmation }: ServiceSpec): boolean =>
  method === 'command' || confirmation === 'probe';

export const isChild = ({ method }: ServiceSpec): boolean => method === 'restart' || method === 'child-signal';

export const pick = <T>(prng: Prng, choices: readonly T[]): T => choices[prng.int(choices.length)]!;

export function createLayout(prng: Prng, features: readonly Feature[]): ResourceSpec[] {
  const has = (feature: Feature) => features.includes(feature);
  const methods = ['command', 'signal', ...(has('exec_cmd') ? (['restart', 'child-signal'] as const) : [])] as const;
  const shapes = ['single', ...(['together', 'for_each'] as const).filter(has)] as const;
  return ['web', 'db'].slice(0, 1 + prng.int(2)).flatMap((name) => {
    const method = pick(prng, methods);
    const confirmation = pick(prng, ['none', method === 'command' ? 'status' : 'probe', 'probe'] as const);
    const service = { name, method, confirmation, isFragile: has('fragile') && method === 'signal' };
    return Array.from({ length: has('shared') ? 1 + prng.int(3) : 1 }, (_, index): ResourceSpec => {
      const checksInPlace = has('top-level') && prng.int(2) === 0;
      const shape = checksInPlace ? 'together' : pick(prng, shapes);
      return {
        name: `${name}${index + 1}`,
        service,
        shape,
        check: checksInPlace ? 'top-level' : pick(prng, ['none', 'own', 'own'] as const),
        rollback: prng.int(4) > 0 && !has('no_rollback'),
        minReloadSeconds: has('min_reload_interval') ? pick(prng, [0, 2, 20]) : 0,
        takesTurns: has('max_parallel') && shape !== 'for_each' && prng.int(2) === 0,
      };
    });
  });
}

/** The bad qualities that the renderer can detect. Any other would break the service, whatever the renderer does. */
export function listBadQualities({ service, check }: ResourceSpec): Quality[] {
  if (reportsFailures(service)) return ['invalid', 'rejected'];
  return check === 'none' ? [] : ['invalid'];
}

export const formatPrefix = ({ name }: ResourceSpec): string => `/config/${name}/`;

/** The only key of a resource without `for_each`. */
export const SINGLE_ITEM = 'a';

/** The files that an item generates, relative to the service's directory. */
export function listItemFiles({ name, shape }: ResourceSpec, item: string): string[] {
  return (shape === 'together' ? [item, 'copy'] : [item]).map((suffix) => `${name}.${suffix}`);
}

/** A file consists of the template's version and the item's value. */
export function formatTemplate(resource: ResourceSpec, version: string): string {
  const value = resource.shape === 'for_each' ? '{{.Value}}' : `{{getv "${formatPrefix(resource)}${SINGLE_ITEM}"}}`;
  return version.startsWith('unparsable') ? '{{if}}' : `${version} ${value}`;
}

export function formatResourceFile(resource: ResourceSpec, directory: string): string {
  const { name, service, shape, check } = resource;
  const reload = {
    ...(isChild(service) ? { exec_cmd: ['run', service.name] } : { reload_cmd: [service.method, service.name] }),
    ...(service.method === 'child-signal' && { reload_signal: 'HUP' }),
    ...(service.confirmation === 'status' && { confirm_reload: 'status' }),
    ...(service.confirmation === 'probe' && { probe_cmd: ['probe', service.name] }),
    ...(resource.minReloadSeconds > 0 && { min_reload_interval: resource.minReloadSeconds }),
    ...(resource.takesTurns && { max_parallel: 1, min_healthy: 5 }),
    ...(check === 'top-level' && { check_cmd: ['check-in-place', service.name] }),
    ...(!resource.rollback && { rollback: false }),
  };
  const prefix = formatPrefix(resource).slice(0, -1);
  const templates = listItemFiles(resource, shape === 'for_each' ? '{{name}}' : SINGLE_ITEM).map((file) => ({
    src: `${name}.tmpl`,
    dest: `${directory}/${file}`,
    keys: [prefix],
    ...(shape === 'for_each' && { for_each: prefix }),
    ...(check === 'own' && { check_cmd: ['check', service.name, '{{src}}'] }),
  }));
  const format = (fields: object) =>
    Object.entries(fields)
      .map(([field, value]) => `${field} = ${JSON.stringify(value)}\n`)
      .join('');
  if (shape !== 'together') return `[template]\n${format({ ...templates[0], ...reload })}`;
  return format(reload) + templates.map((template) => `[[template]]\n${format(template)}`).join('');
}
