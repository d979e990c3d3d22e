/** Alternatives to the latest render for a resource with `max_parallel`: the files on disk and those of another version. */
import type { VersionValues } from '../../client/rollout/version-values.ts';
import { byteStringToUtf8, fromByteString } from '../../core/util/bytes.ts';
import { decodeValue } from '../../lib/text/byte-text.ts';
import type { KeySource } from '../keys/key-source.ts';
import { isCleanKey, KeyTree } from '../keys/key-tree.ts';
import { inspectTarget, resolveTarget } from '../targets/target.ts';
import { type Files, hashContent, identifyFiles, type Output } from './output.ts';
import type { RenderUnit } from './render-unit.ts';
import { TemplateRun } from './template-run.ts';
import type { UnitSettings } from './unit-types.ts';

export interface FilesOnDisk {
  readonly id: string;
  readonly files: Files;
  /** Whether the service may not have loaded the files yet. */
  readonly isReloadPending: boolean;
}

const READABLE_BY_OTHERS = 0o004;

/** Resolves with undefined if a file is missing. */
export async function readFiles(
  units: readonly RenderUnit[],
  newest: Files,
  { hasSecrets }: UnitSettings,
): Promise<FilesOnDisk | undefined> {
  const files: Output[] = [];
  let [isInSync, isReloadPending] = [true, false];
  for (const [index, { resource }] of units.entries()) {
    const { mode, uid, gid } = resource;
    const output = newest[index]!;
    const current = await inspectTarget({ dest: await resolveTarget(resource.dest), mode, uid, gid }, output.content);
    const { content } = current;
    if (content === undefined) return undefined;
    isInSync &&= current.inSync;
    isReloadPending ||= current.reloadPending;
    // Unless a mode is configured, a file with secrets is never world-readable.
    const mayHaveSecrets = hasSecrets && (mode !== undefined || ((current.mode ?? 0) & READABLE_BY_OTHERS) === 0);
    const sealed = mayHaveSecrets ? Buffer.alloc(0) : undefined;
    files.push({ ...output, content, sealed, outside: undefined, version: hashContent(content) });
  }
  const id = identifyFiles(files);
  // A mode or owner change also triggers a reload, so it needs a turn.
  return { id: !isInSync && id === identifyFiles(newest) ? `disk:${id}` : id, files, isReloadPending };
}

/** Renders a version's values with the templates of the last render. Resolves with undefined if that fails. */
export async function renderVersion(
  units: readonly RenderUnit[],
  newest: Files,
  { values, change }: VersionValues,
  settings: UnitSettings & { readonly mirror: KeySource },
): Promise<Files | undefined> {
  const stored = new KeyTree();
  for (const [bytes, value] of values) {
    const key = byteStringToUtf8(bytes);
    if (isCleanKey(key)) stored.set(key, decodeValue(fromByteString(value)));
  }
  const tree = settings.mirror.withStoredKeys?.(stored) ?? stored;
  const files: Output[] = [];
  for (const [index, { resource }] of units.entries()) {
    const output = newest[index]!;
    const run = new TemplateRun(resource, settings, undefined, undefined);
    let rendered = run.render(output.template!, tree);
    if (run.lacksNames) {
      await run.resolveNames('unresolved');
      rendered = run.render(output.template!, tree);
    }
    if (rendered === undefined) return undefined;
    files.push({ ...output, ...rendered, version: hashContent(rendered.content), revision: change.revision });
  }
  return files;
}
