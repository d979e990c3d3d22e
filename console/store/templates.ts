/** The templates of all renderers, as `roster confd --publish` reports them. */
import { computed } from '@preact/signals';
import { decodeName, PUBLISHED_PREFIX, type PublishedTemplate, readPublished } from '../../model/renderer-report.ts';
import { type Bytes, fromText, toText } from './bytes.ts';
import type { Pair } from './keys.ts';
import { Mirror } from './mirror.ts';
import { shared } from './shared.ts';

export interface Template {
  /** Its key, without the common prefix. */
  readonly id: Bytes;
  readonly key: Bytes;
  /** The host of the renderer. */
  readonly node: string;
  readonly resource: string;
  readonly value: Bytes;
  readonly modRevision: number;
  /** Undefined: the value is not the report of a renderer. */
  readonly report: PublishedTemplate | undefined;
}

/** Templates that one request reads; each can have 64 KiB of output. */
const PAGE = 50;
const ROOT = fromText(PUBLISHED_PREFIX);

export const mirror = new Mirror(PAGE);
export const templates = computed(() =>
  [...mirror.pairs.value.values()]
    .map(templateOf)
    .sort((a, b) => a.node.localeCompare(b.node, undefined, { numeric: true }) || pathOf(a).localeCompare(pathOf(b))),
);

export const followTemplates = shared(() => mirror.followReadable([ROOT]));

/** The path of the target, or the name of the resource if that is not known. */
export function pathOf({ report, resource }: Template): string {
  return report?.dest ?? resource;
}

/** Whether the template reads any of the keys that begin with `prefix`. */
export function reads({ report }: Template, prefix: string): boolean {
  return (report?.prefixes ?? []).some((each) => prefix.startsWith(each) || each.startsWith(prefix));
}

/** A change of one template parses only that one. */
const parsed = new WeakMap<Pair, Template>();

function templateOf(pair: Pair): Template {
  const known = parsed.get(pair);
  if (known !== undefined) return known;
  const { key, value, modRevision } = pair;
  const id = key.slice(ROOT.length);
  const [node = '', resource = ''] = id.split('/').map(decodeName);
  const template = { id, key, node, resource, value, modRevision, report: readPublished(toText(value) ?? '') };
  parsed.set(pair, template);
  return template;
}
