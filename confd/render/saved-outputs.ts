/**
 * Saves which output this host has for its group's versions. Templates and other backends can change while the renderer
 * is stopped, and the versions do not point to their earlier contents.
 */
import { isObject, isString, isStringList } from '../../model/json.ts';
import type { Outlook } from '../../model/rollouts/instance.ts';
import { type Files, hashContent } from './output.ts';
import type { SavedRecords } from './saved-records.ts';

export interface SavedOutput {
  readonly version: string;
  readonly id: string;
  /** Undefined if the files are on disk, have secrets, or are too large. */
  readonly files?: Files | undefined;
}

export interface SavedOutputs {
  readonly stable: SavedOutput | undefined;
  readonly candidate: SavedOutput | undefined;
}

const SAVED_BYTES_MAX = 4 * 1024 * 1024;

/** `newest` provides everything about the saved files except for their content. */
export async function readOutputs(records: SavedRecords, dest: string, newest: Files): Promise<SavedOutputs> {
  const parse = (saved: unknown): SavedOutput | undefined => {
    if (!isObject(saved) || !isString(saved.version) || !isString(saved.id)) return undefined;
    const { version, id, contents } = saved;
    if (!isStringList(contents) || contents.length !== newest.length) return { version, id };
    const files = contents.map((text, index) => {
      const content = Buffer.from(text, 'base64');
      return { ...newest[index]!, content, sealed: undefined, outside: undefined, version: hashContent(content) };
    });
    return { version, id, files };
  };
  const { stable, candidate } = await records.read('rollout', dest);
  return { stable: parse(stable), candidate: parse(candidate) };
}

export function saveOutputs(
  records: SavedRecords,
  dest: string,
  { stable, candidate, stableValues, newestId }: Outlook<{ id: string; payload: { files: Files } }>,
): void {
  if (candidate !== undefined && newestId === undefined) return;
  const files = stableValues !== undefined && stableValues.id !== newestId ? stableValues.payload.files : [];
  const bytes = files.reduce((sum, { content }) => sum + (content?.length ?? Number.POSITIVE_INFINITY), 0);
  const isSaved = files.length > 0 && bytes <= SAVED_BYTES_MAX && files.every(({ sealed }) => sealed === undefined);
  const contents = isSaved ? files.map(({ content }) => content!.toString('base64')) : undefined;
  records.write('rollout', dest, {
    stable: stable && stableValues && { version: stable.id, id: stableValues.id, contents },
    candidate: candidate && { version: candidate.id, id: newestId },
  });
}
