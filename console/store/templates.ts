/** The templates of all renderers, as they report them. */
import { computed } from '@preact/signals';
import {
  decodeName,
  PUBLISHED_PREFIX,
  type PublishedTemplate,
  parsePublishedTemplate,
} from '../../model/renderer-report.ts';
import { type Bytes, fromText, toText } from './bytes.ts';
import type { Pair } from './keys.ts';
import { PairMirror } from './mirror.ts';
import { withRefCount } from './ref-count.ts';

export interface TemplateRecord {
  /** The template's key without the common prefix. */
  readonly id: Bytes;
  readonly key: Bytes;
  /** The renderer's host. */
  readonly node: string;
  readonly resource: string;
  readonly value: Bytes;
  readonly modRevision: number;
  /** Undefined if the value is not a valid renderer report. */
  readonly report: PublishedTemplate | undefined;
}

/** Templates per request. Each can include up to 64 KiB of output. */
const PAGE_SIZE = 50;
const ROOT = fromText(PUBLISHED_PREFIX);

export const mirror = new PairMirror(PAGE_SIZE);
export const templates = computed(() =>
  [...mirror.pairs.value.values()]
    .map(parseTemplate)
    .sort(
      (a, b) =>
        a.node.localeCompare(b.node, undefined, { numeric: true }) ||
        getTemplatePath(a).localeCompare(getTemplatePath(b)),
    ),
);

export const watchTemplates = withRefCount(() => mirror.watchReadable([ROOT]));

/** Returns the destination path, or the resource name if the path is unknown. */
export function getTemplatePath({ report, resource }: TemplateRecord): string {
  return report?.dest ?? resource;
}

/** Caches parsed templates, so that a change reparses only the affected template. */
const templateCache = new WeakMap<Pair, TemplateRecord>();

function parseTemplate(pair: Pair): TemplateRecord {
  const cached = templateCache.get(pair);
  if (cached !== undefined) return cached;
  const { key, value, modRevision } = pair;
  const id = key.slice(ROOT.length);
  const [node = '', resource = ''] = id.split('/').map(decodeName);
  const template = { id, key, node, resource, value, modRevision, report: parsePublishedTemplate(toText(value) ?? '') };
  templateCache.set(pair, template);
  return template;
}
