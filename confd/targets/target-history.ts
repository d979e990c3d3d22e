/** Per-target history for `--publish`: the last output, and how the file on disk compares with it. */
import { OUTPUT_BYTES_MAX, type PublishedTemplate } from '../../model/renderer-report.ts';
import type { TargetState } from './target.ts';

export type OnDisk = NonNullable<PublishedTemplate['onDisk']>;

export interface OutputExcerpt {
  readonly text: string;
  readonly truncated: boolean;
}

/** Decodes `content`, truncating it if it exceeds the limit. */
export function createExcerpt(content: Buffer): OutputExcerpt {
  const truncated = content.length > OUTPUT_BYTES_MAX;
  let end = Math.min(content.length, OUTPUT_BYTES_MAX);
  // Avoid splitting a UTF-8 character: 10xxxxxx is a continuation byte.
  if (truncated) while (end > OUTPUT_BYTES_MAX - 4 && (content[end]! & 0xc0) === 0x80) end--;
  return { text: content.toString('utf8', 0, end), truncated };
}

/** The published state of the file on disk. */
interface DiskState {
  readonly onDisk: OnDisk;
  /** The content, if it differs from the output and outputs are kept. */
  readonly content: OutputExcerpt | undefined;
  readonly writtenAtMs: number | undefined;
}

export class TargetHistory {
  readonly #keepsOutput: boolean;
  /** The output of the last render; undefined if it is not kept or the file is to be removed. */
  output: OutputExcerpt | undefined;
  /** Store revision at which the output last changed. */
  revision: number | undefined;
  renderedAtMs: number | undefined;
  checkedAtMs: number | undefined;
  /** Undefined until the target has been compared. */
  #disk: DiskState | undefined;
  /** The disk state before the last write. */
  #previousDisk: DiskState | undefined;

  constructor(keepsOutput: boolean) {
    this.#keepsOutput = keepsOutput;
  }

  get onDisk(): OnDisk | undefined {
    return this.#disk?.onDisk;
  }

  get writtenAtMs(): number | undefined {
    return this.#disk?.writtenAtMs;
  }

  /** The content on disk; undefined if it is not kept or there is none. */
  get current(): OutputExcerpt | undefined {
    return this.#disk?.onDisk === 'same' ? this.output : this.#disk?.content;
  }

  /** Called when the output has changed. */
  recordRender(content: Buffer | undefined, revision: number): void {
    this.output = this.#captureExcerpt(content);
    this.revision = revision;
    this.renderedAtMs = Date.now();
  }

  recordCheck(): void {
    this.checkedAtMs = Date.now();
  }

  recordComparison({ inSync, content, modifiedMs }: Pick<TargetState, 'inSync' | 'content' | 'modifiedMs'>): void {
    const differs = content === undefined ? 'missing' : 'differs';
    this.#disk = {
      onDisk: inSync ? 'same' : differs,
      content: inSync ? undefined : this.#captureExcerpt(content),
      writtenAtMs: modifiedMs,
    };
  }

  /** Called when the output is on disk. */
  recordWrite(): void {
    this.#previousDisk = this.#disk;
    this.#disk = { onDisk: 'same', content: undefined, writtenAtMs: Date.now() };
  }

  /** Called when the previous file has been restored. */
  recordRestore(): void {
    this.#disk = this.#previousDisk ?? { onDisk: 'differs', content: undefined, writtenAtMs: undefined };
  }

  #captureExcerpt(content: Buffer | undefined): OutputExcerpt | undefined {
    return this.#keepsOutput && content !== undefined ? createExcerpt(content) : undefined;
  }
}
