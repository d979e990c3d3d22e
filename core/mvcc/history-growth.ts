/**
 * Samples how many bytes had become history by each revision. A compaction at a revision frees those bytes, so the
 * samples tell how far to compact without scanning the store.
 */

/** At this limit, the samples are thinned out to one for every 0.1% of the history. */
export const SAMPLES_MAX = 2048;

interface Sample {
  readonly revision: number;
  readonly totalBytes: number;
}

export class HistoryGrowth {
  /** Oldest first. */
  #samples: Sample[] = [];
  #stepBytes = 1;
  #nextSampleBytes = 1;
  #removedBytes = 0;

  get sampleCount(): number {
    return this.#samples.length;
  }

  /** Records the size of the history after a change at `revision`. Revisions must not decrease. */
  recordSize(revision: number, historyBytes: number): void {
    const totalBytes = this.#removedBytes + historyBytes;
    if (totalBytes < this.#nextSampleBytes) return;
    if (this.#samples.length === SAMPLES_MAX) this.#thinOut(historyBytes);
    this.#samples.push({ revision, totalBytes });
    this.#nextSampleBytes = totalBytes + this.#stepBytes;
  }

  recordRemoval(bytes: number): void {
    this.#removedBytes += bytes;
  }

  /** Returns the first sampled revision by which `bytes` of the present history had accumulated. */
  findRevision(bytes: number): number | undefined {
    return this.#samples.find(({ totalBytes }) => totalBytes >= this.#removedBytes + bytes)?.revision;
  }

  #thinOut(historyBytes: number): void {
    this.#stepBytes = Math.ceil((2 * historyBytes) / SAMPLES_MAX);
    // Keeps the last sample of each step, which leaves about half of the slots free.
    const toStep = (sample: Sample | undefined) => sample && Math.floor(sample.totalBytes / this.#stepBytes);
    this.#samples = this.#samples.filter(
      (sample, index, all) => sample.totalBytes > this.#removedBytes && toStep(sample) !== toStep(all[index + 1]),
    );
  }
}
