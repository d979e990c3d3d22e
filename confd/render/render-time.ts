/** Saves the value of `datetime` with which each file was rendered, so that a restart alone changes no file. */
import { isString } from '../../model/json.ts';
import type { CompiledTemplate } from '../templates/template-engine.ts';
import type { SavedRecords } from './saved-records.ts';

export interface RenderTime {
  readonly now: Date;
  /** The hash of the content. */
  readonly version: string;
}

const verdicts = new WeakMap<CompiledTemplate, boolean>();

/** A false positive costs only a record. */
export function usesTime(template: CompiledTemplate | undefined): boolean {
  if (template?.sources === undefined) return false;
  const { sources } = template;
  return verdicts.getOrInsertComputed(template, () =>
    sources.listTexts().some((text) => /datetime|timestamp/.test(text)),
  );
}

export async function readRenderTime(records: SavedRecords, dest: string): Promise<RenderTime | undefined> {
  const { now, version } = await records.read('time', dest);
  return isString(now) && !Number.isNaN(Date.parse(now)) && isString(version)
    ? { now: new Date(now), version }
    : undefined;
}

/** `loaded` is the output that the service uses, if that is known. */
export function saveRenderTime(
  records: SavedRecords,
  dest: string,
  loaded: (Partial<RenderTime> & { readonly template?: CompiledTemplate }) | undefined,
): void {
  if (loaded === undefined) return;
  if (usesTime(loaded.template)) records.write('time', dest, { now: loaded.now, version: loaded.version });
  else if (loaded.template === undefined) records.write('time', dest, undefined);
}
