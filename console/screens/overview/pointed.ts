import { signal } from '@preact/signals';

/** Files are identified by ID. */
export type Pointed = { readonly service: string } | { readonly file: string };

/** The hovered service or file. Its wires are highlighted end to end. */
export const pointed = signal<Pointed | undefined>(undefined);

/** Returns the hover handlers for an element that represents a service or file. */
export const pointing = (to: Pointed) => ({
  onMouseEnter: () => {
    pointed.value = to;
  },
  onMouseLeave: () => {
    pointed.value = undefined;
  },
});
