/** Derives the name, id, tags and attributes of a port from its settings. Invalid settings are errors. */

import { dataTemplate } from '../../../lib/go-template/data-template.ts';
import { GoTemplateError } from '../../../lib/go-template/errors.ts';
import { formatDefaultId, type Protocol } from '../../../model/services/instance.ts';
import { nameFault, trimmed } from '../../../model/services/name-rules.ts';
import { isOn, type Settings, splitList } from './settings.ts';

/** An invalid setting. Only the port that it applies to is left out. */
export class SettingError extends Error {
  override name = 'SettingError';
}

/** When `-<port>` is appended to names that are not set for the port itself. */
export const SUFFIX_POLICIES = ['auto', 'always', 'never'] as const;
export type SuffixPolicy = (typeof SUFFIX_POLICIES)[number];

export interface NamingContext {
  hostname: string;
  /** The name of the container, which is the middle part of the default id. */
  unit: string;
  /** The name of services without a name in the settings. */
  defaultName: string;
  suffix: SuffixPolicy;
  /** Whether more than one port of the container is registered. */
  severalPorts: boolean;
  /** Tags that are added to every service of this agent. */
  extraTags: readonly string[];
  /** The engine's description of the container, which templates can use. */
  data: object;
}

export interface Naming {
  /** Several if the setting is a comma-separated list. */
  names: string[];
  id: string;
  tags: string[];
  attrs: Record<string, string>;
}

/** Settings with a meaning of their own. All others, except for checks, become attributes. */
const OWN_KEYS = new Set(['id', 'name', 'tags', 'ignore', 'address', 'addresses']);

/** Returns why the settings exclude a port, or undefined if they do not. */
export function unwantedReason(settings: Settings, explicit: boolean): string | undefined {
  const ignore = settings.get('ignore');
  if (isOn(ignore?.value)) return `${ignore!.source} is set`;
  if (explicit && !settings.get('name')?.value) return 'it does not set SERVICE_NAME, which --explicit requires';
  return undefined;
}

/** @throws SettingError that names the invalid setting */
export function nameService(settings: Settings, port: number, protocol: Protocol, context: NamingContext): Naming {
  const text = (key: string): string => render(settings.get(key)?.value ?? '', sourceOf(settings, key), context.data);
  const chosen = splitList(text('name'));
  const ofPort = chosen.length > 0 && settings.get('name')!.ofPort;
  const suffixed = context.suffix === 'always' || (context.suffix === 'auto' && context.severalPorts);
  const suffix = suffixed && !ofPort ? `-${port}` : '';
  const names = (chosen.length > 0 ? chosen : [context.defaultName]).map((name) => trimmed(name) + suffix);
  for (const name of names) refuse(name, sourceOf(settings, 'name'));
  const id = text('id') || formatDefaultId(context.hostname, context.unit, port, protocol);
  refuse(id, sourceOf(settings, 'id'));
  const extra = context.extraTags.flatMap((tag) => splitList(render(tag, '--tags', context.data)));
  const tags = [...splitList(text('tags')), ...extra, ...(protocol === 'tcp' ? [] : [protocol])];
  const attrs = [...settings.keys()].filter((key) => !OWN_KEYS.has(key) && !key.startsWith('check_'));
  return { names: [...new Set(names)], id, tags, attrs: Object.fromEntries(attrs.map((key) => [key, text(key)])) };
}

function sourceOf(settings: Settings, key: string): string {
  return settings.get(key)?.source ?? `the default ${key}`;
}

function refuse(text: string, source: string): void {
  const fault = nameFault(text);
  if (fault !== undefined) throw new SettingError(`${source}: ${JSON.stringify(text)} is not allowed: ${fault}`);
}

/**
 * Renders a text with `{{` as a Go template over the engine's description of the container, like registrator's -tags.
 */
function render(text: string, source: string, data: object): string {
  if (!text.includes('{{')) return text;
  try {
    const output = dataTemplate(source, text)(data);
    if (output.includes('<no value>'))
      throw new SettingError(`${source}: the template uses a field that the container does not have`);
    return output;
  } catch (error) {
    if (error instanceof GoTemplateError) throw new SettingError(error.message);
    throw error;
  }
}
