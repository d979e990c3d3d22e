/** Everything that one version of a template is compiled from, and its saved form. */
import { createHash } from 'node:crypto';
import { bytesToText } from '../../lib/text/byte-text.ts';
import type { EngineSetting } from './engine-choice.ts';

/** Latin-1 preserves every byte. */
const formatFiles = (files: ReadonlyMap<string, Buffer>): Record<string, string> =>
  Object.fromEntries([...files].map(([name, content]) => [name, content.toString('latin1')]));

export class TemplateSources {
  readonly path: string;
  readonly engine: EngineSetting | undefined;
  readonly main: Buffer;
  /** Partials of Handlebars templates, by name. */
  readonly partials = new Map<string, Buffer>();
  /** Files that Go templates include, by name. */
  readonly includedFiles = new Map<string, Buffer>();

  constructor(path: string, engine: EngineSetting | undefined, main: Buffer) {
    this.path = path;
    this.engine = engine;
    this.main = main;
  }

  toJSON(): object {
    const { path, engine, main, partials, includedFiles } = this;
    const files = { partials: formatFiles(partials), includedFiles: formatFiles(includedFiles) };
    return { path, engine, main: main.toString('latin1'), ...files };
  }

  get digest(): string {
    return createHash('sha256').update(JSON.stringify(this)).digest('hex');
  }

  listTexts(): string[] {
    return [this.main, ...this.partials.values(), ...this.includedFiles.values()].map((content) =>
      bytesToText(content),
    );
  }

  equals(other: TemplateSources): boolean {
    const same = (a: ReadonlyMap<string, Buffer>, b: ReadonlyMap<string, Buffer>) =>
      a.size === b.size && [...a].every(([name, content]) => b.get(name)?.equals(content));
    return (
      this.main.equals(other.main) &&
      same(this.partials, other.partials) &&
      same(this.includedFiles, other.includedFiles)
    );
  }

  /** Returns the name of a file that has become empty since an earlier version, or '' for the template itself. */
  findEmptiedFile(earlier: TemplateSources): string | undefined {
    if (this.main.length === 0 && earlier.main.length > 0) return '';
    for (const [name, content] of [...this.partials, ...this.includedFiles]) {
      const before = earlier.partials.get(name) ?? earlier.includedFiles.get(name);
      if (content.length === 0 && before !== undefined && before.length > 0) return name;
    }
    return undefined;
  }
}
