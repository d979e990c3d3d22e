/** Which releases each template runs, for `--publish`, and the way back if it cannot use one that is tried. */
import { REFUSAL_TEXT_MAX, type Refusal } from '../../model/releases/program.ts';
import type { PublishedTemplate } from '../../model/renderer-report.ts';
import type { FollowedRelease, FollowedReleases } from '../keys/releases.ts';

type Told = Required<Pick<PublishedTemplate, 'runs' | 'refuses'>>;

/** `pending`: a change is under way. `failed`: the files are not those of the present keys. */
export type Progress = 'pending' | 'failed' | 'done';

/** Limit on the configurations that are told of one template. */
const TOLD_MAX = 100;

export class ReleaseReports {
  readonly #releases: Pick<FollowedReleases, 'states' | 'refuse'>;
  /** By the name of the template. */
  readonly #told = new Map<string, Told>();

  constructor(releases: Pick<FollowedReleases, 'states' | 'refuse'>) {
    this.#releases = releases;
  }

  /** Ends the trials that `template` cannot use. */
  judge(template: PublishedTemplate, progress: Progress): void {
    if (progress !== 'failed' || template.error === undefined) return;
    for (const { prefix, trial } of this.#readBy(template)) {
      if (trial !== undefined) this.#releases.refuse(prefix, `${template.resource}: ${template.error}`);
    }
  }

  /** Adds the fields about releases. While a change is under way, they stay as they were. */
  describe(template: PublishedTemplate, progress: Progress): PublishedTemplate {
    const { resource } = template;
    const before = this.#told.get(resource) ?? { runs: {}, refuses: {} };
    const told = progress === 'pending' ? before : this.#tell(template, progress, before);
    this.#told.set(resource, told);
    return {
      ...template,
      ...(Object.keys(told.runs).length > 0 && { runs: told.runs }),
      ...(Object.keys(told.refuses).length > 0 && { refuses: told.refuses }),
    };
  }

  #tell(template: PublishedTemplate, progress: Progress, before: Told): Told {
    const runs: Record<string, number> = {};
    const refuses: Record<string, Refusal> = {};
    for (const { prefix, release, trial } of this.#readBy(template)) {
      const isTried = trial !== undefined && trial.refusal === undefined;
      const now = progress === 'done' ? (isTried ? trial.release : release) : before.runs[prefix];
      if (now !== undefined) runs[prefix] = now;
      const why = trial?.refusal ?? (progress === 'failed' ? template.error : undefined);
      if (why === undefined) continue;
      const refused = trial?.release ?? release;
      // The text of an error can differ between attempts.
      const earlier = before.refuses[prefix];
      refuses[prefix] =
        earlier?.release === refused ? earlier : { release: refused, why: why.slice(0, REFUSAL_TEXT_MAX) };
    }
    return { runs, refuses };
  }

  /** Those with a key that the template has read, or can read if it has not been rendered yet. */
  #readBy({ reads, prefixes }: PublishedTemplate): FollowedRelease[] {
    const folders = prefixes.map((prefix) => (prefix.endsWith('/') ? prefix : `${prefix}/`));
    return this.#releases.states
      .filter(({ prefix }) => (reads ?? folders).some((read) => read.startsWith(prefix) || isAround(read, prefix)))
      .slice(0, TOLD_MAX);
  }
}

const isAround = (folder: string, prefix: string): boolean => folder.endsWith('/') && prefix.startsWith(folder);
