/** Derives a port's name, ID, tags and attributes from its settings. Throws on invalid settings. */

import { compileDataTemplate } from '../../../lib/go-template/data-template.ts';
import { GoTemplateError } from '../../../lib/go-template/errors.ts';
import { boundRouteList } from '../../../model/routes/declaration.ts';
import { formatDefaultId, type Protocol } from '../../../model/services/instance.ts';
import { findNameError, trimAndUnquote } from '../../../model/services/name-rules.ts';
import { isTruthy, type LabelSettings, splitList } from './settings.ts';

/** Thrown for an invalid setting. Only the affected port is skipped. */
export class SettingError extends Error {
  override name = 'SettingError';
}

/** Controls when `-<port>` is appended to names that are not port-specific. */
export const SUFFIX_POLICIES = ['auto', 'always', 'never'] as const;
export type SuffixPolicy = (typeof SUFFIX_POLICIES)[number];

export interface NamingContext {
  hostname: string;
  /** The container name, used as the middle segment of the default ID. */
  unit: string;
  /** The service name to use if the settings do not specify one. */
  defaultName: string;
  suffix: SuffixPolicy;
  /** Whether the container has more than one registered port. */
  severalPorts: boolean;
  /** Tags added to every service on this agent. */
  extraTags: readonly string[];
  /** The container's inspect data, available to templates. */
  data: object;
}

export interface ServiceNaming {
  /** Has multiple entries if the setting is a comma-separated list. */
  names: string[];
  id: string;
  tags: string[];
  attrs: Record<string, string>;
}

/** Reserved settings. All other settings, except checks, become attributes. */
export const RESERVED_KEYS = new Set(['id', 'name', 'tags', 'ignore', 'address', 'addresses']);

export const isAttributeKey = (key: string): boolean => !RESERVED_KEYS.has(key) && !key.startsWith('check_');

/** Returns the reason that the settings exclude a port, or undefined if they do not. */
export function findSkipReason(settings: LabelSettings, explicit: boolean): string | undefined {
  const ignore = settings.get('ignore');
  if (isTruthy(ignore?.value)) return `${ignore!.source} is set`;
  if (explicit && !settings.get('name')?.value) return 'it does not set SERVICE_NAME, which --explicit requires';
  return undefined;
}

/** @throws SettingError if a setting is invalid */
export function resolveServiceNaming(
  settings: LabelSettings,
  port: number,
  protocol: Protocol,
  context: NamingContext,
): ServiceNaming {
  const text = (key: string): string =>
    render(settings.get(key)?.value ?? '', describeSource(settings, key), context.data);
  const explicitNames = splitList(text('name'));
  const isPortSpecific = explicitNames.length > 0 && settings.get('name')!.ofPort;
  const suffixed = context.suffix === 'always' || (context.suffix === 'auto' && context.severalPorts);
  const suffix = suffixed && !isPortSpecific ? `-${port}` : '';
  const names = (explicitNames.length > 0 ? explicitNames : [context.defaultName]).map(
    (name) => trimAndUnquote(name) + suffix,
  );
  for (const name of names) assertValidName(name, describeSource(settings, 'name'));
  const id = text('id') || formatDefaultId(context.hostname, context.unit, port, protocol);
  assertValidName(id, describeSource(settings, 'id'));
  const extra = context.extraTags.flatMap((tag) => splitList(render(tag, '--tags', context.data)));
  const tags = [...splitList(text('tags')), ...extra, ...(protocol === 'tcp' ? [] : [protocol])];
  const attrs = [...settings.keys()].filter(isAttributeKey);
  const values = attrs.map((key) => [
    key,
    isRouteLabel(settings, key) ? readRouteAttribute(settings, text) : text(key),
  ]);
  return { names: [...new Set(names)], id, tags, attrs: Object.fromEntries(values) };
}

/** Whether the setting comes from `roster.route`, as opposed to `SERVICE_ROUTE` or another label. */
function isRouteLabel(settings: LabelSettings, key: string): boolean {
  return key === 'route' && settings.get(key)?.isOwnLabel === true;
}

/** `roster.route` is also an attribute, but neither its size nor a broken template may prevent registration. */
function readRouteAttribute(settings: LabelSettings, text: (key: string) => string): string {
  try {
    return boundRouteList(text('route'));
  } catch (error) {
    if (!(error instanceof SettingError)) throw error;
    return boundRouteList(settings.get('route')!.value);
  }
}

function describeSource(settings: LabelSettings, key: string): string {
  return settings.get(key)?.source ?? `the default ${key}`;
}

function assertValidName(text: string, source: string): void {
  const fault = findNameError(text);
  if (fault !== undefined) throw new SettingError(`${source}: ${JSON.stringify(text)} is not allowed: ${fault}`);
}

/**
 * Renders a string containing `{{` as a Go template against the container's inspect data, like gliderlabs/registrator's
 * -tags.
 */
function render(text: string, source: string, data: object): string {
  if (!text.includes('{{')) return text;
  try {
    const output = compileDataTemplate(source, text)(data);
    if (output.includes('<no value>'))
      throw new SettingError(`${source}: the template uses a field that the container does not have`);
    return output;
  } catch (error) {
    if (error instanceof GoTemplateError) throw new SettingError(error.message);
    throw error;
  }
}
