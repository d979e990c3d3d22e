/** The files of all renderers that publish their status. */
import { computed } from '@preact/signals';
import { parseTime } from '../../model/fleet/instance-status.ts';
import { isReloadConfirmed } from '../../model/renderer-report.ts';
import { getTemplatePath, type TemplateRecord, templates } from '../store/templates.ts';

export { mirror as filesMirror, watchTemplates as followFiles } from '../store/templates.ts';

/**
 * - `failed`: the new content could not be rendered, was rejected, or is not loaded.
 * - `waiting`: the first render, a check or the reload is still in progress.
 * - `differs`, `missing`: the file on disk differs from the renderer's output, or does not exist.
 * - `unreadable`: the report itself cannot be read.
 */
export type FileState = 'ok' | 'waiting' | 'failed' | 'differs' | 'missing' | 'unreadable';

export interface RenderedFile extends TemplateRecord {
  readonly host: string;
  /** Falls back to the resource name if the path is unknown. */
  readonly path: string;
  readonly state: FileState;
  /** When the failure began. All times here are in Unix milliseconds. */
  readonly since: number | undefined;
  /** When the file on disk last changed. Undefined if it has never been written or the renderer does not know. */
  readonly writtenAt: number | undefined;
  readonly reloadedAt: number | undefined;
  /** Whether its last reload was sent without confirmation. */
  readonly isUnconfirmed: boolean;
  /** The step that failed, such as `check` or `reload`, and its message. */
  readonly refused: { readonly step: string; readonly message: string } | undefined;
  /** The application that reads the file, if its reload mentions a known application. */
  readonly program: string | undefined;
}

const KNOWN_APPLICATIONS = {
  nginx: 'nginx',
  haproxy: 'HAProxy',
  envoy: 'Envoy',
  apache: 'Apache',
  caddy: 'Caddy',
  redis: 'Redis',
};

const fileCache = new WeakMap<TemplateRecord, RenderedFile>();

export const files = computed((): readonly RenderedFile[] => templates.value.map(toRenderedFile));

function toRenderedFile(template: TemplateRecord): RenderedFile {
  let file = fileCache.get(template);
  if (file === undefined) {
    const { report, node: host } = template;
    const { state, onDisk = 'same', error, failedAt, writtenAt, reloadedAt, reload = '' } = report ?? {};
    const colon = error?.indexOf(': ') ?? -1;
    const action = `${reload} ${error ?? ''}`.toLowerCase();
    file = {
      ...template,
      host,
      path: getTemplatePath(template),
      state: state === undefined ? 'unreadable' : state === 'ok' && onDisk !== 'same' ? onDisk : state,
      since: parseTime(failedAt),
      writtenAt: parseTime(writtenAt),
      reloadedAt: parseTime(reloadedAt),
      isUnconfirmed: report !== undefined && isReloadConfirmed(report) === false,
      refused: error === undefined ? undefined : { step: error.slice(0, colon), message: error.slice(colon + 2) },
      program: Object.entries(KNOWN_APPLICATIONS).find(([name]) => action.includes(name))?.[1],
    };
    fileCache.set(template, file);
  }
  return file;
}

/** Returns the last path segment. */
export const getFileName = ({ path }: RenderedFile): string => path.slice(path.lastIndexOf('/') + 1) || path;
