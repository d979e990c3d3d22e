/** Held instances only fill a list up to its size before the expiry. That size counts for the list, and for each tag. */
import type { Instance } from '../services/instance.ts';

type Tagged = Pick<Instance, 'tags'>;

/** `undefined` stands for the whole list. */
const toFacets = ({ tags }: Tagged): (string | undefined)[] => [undefined, ...new Set(tags)];

export class Vacancies {
  readonly #sizes = new Map<string | undefined, number>();
  readonly #filled = new Map<string | undefined, number>();

  constructor(before: Iterable<Tagged>, serving: Iterable<Tagged>) {
    for (const instance of before) count(this.#sizes, instance);
    for (const instance of serving) count(this.#filled, instance);
  }

  /** Returns false if the list or any of the tags is full: a replica may have taken over the tag of an old primary. */
  fill(instance: Tagged): boolean {
    const fits = toFacets(instance).every((facet) => this.#hasRoom(facet));
    if (fits) count(this.#filled, instance);
    return fits;
  }

  /** Whether neither the list nor any of the instance's tags has room for it. */
  isDisplaced(instance: Tagged): boolean {
    return !toFacets(instance).some((facet) => this.#hasRoom(facet));
  }

  /** An instance can have gained a tag since the sizes were taken, so every tag has room for one. */
  #hasRoom(facet: string | undefined): boolean {
    return (this.#filled.get(facet) ?? 0) < (this.#sizes.get(facet) ?? 1);
  }
}

function count(counts: Map<string | undefined, number>, instance: Tagged): void {
  for (const facet of toFacets(instance)) counts.set(facet, (counts.get(facet) ?? 0) + 1);
}
