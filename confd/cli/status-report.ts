/** The renderer's status, and the part of it that callers on other hosts may see. */
import type { HoldStatus } from '../../client/catalog/report.ts';
import type { Readers } from '../../client/mirror/report.ts';
import type { ResourceStatus } from '../render/renderer.ts';

const HIDDEN = "the details are shown only on the renderer's own host";

/** The response of `/status`, which `roster confd status` prints. */
export interface StatusReport {
  /** The newest revision reflected in any target. */
  revision: number;
  resources: readonly ResourceStatus[];
  /** Invalid resource files. */
  files: readonly { file: string; error: string }[];
  /** Why the files may be out of date, for example because the store is unreachable. */
  trouble?: string | undefined;
  readers: Readers;
  /** Present while expired instances are held. */
  holds?: readonly HoldStatus[];
}

/** Any message may quote a value, a file or a command's output. */
export function hideMessages({ resources, files, trouble, readers, ...rest }: StatusReport): StatusReport {
  return {
    ...rest,
    resources: resources.map(({ error, ...status }) => ({
      ...status,
      error: error && { stage: error.stage, message: HIDDEN },
    })),
    files: files.map(({ file }) => ({ file, error: `${file}: ${HIDDEN}` })),
    trouble: trouble && `the renderer has a problem; ${HIDDEN}`,
    readers: Object.fromEntries(
      Object.entries(readers).map(([name, freshness]) => [
        name,
        freshness?.state === 'stale' ? { ...freshness, reason: HIDDEN } : freshness,
      ]),
    ),
  };
}
