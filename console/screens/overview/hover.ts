import { signal } from '@preact/signals';

/** Files are identified by ID. */
export type HoverTarget = { readonly service: string } | { readonly file: string };

/** The hovered service or file. Its wires are highlighted end to end. */
export const hoverTarget = signal<HoverTarget | undefined>(undefined);

/** Returns the hover handlers for an element that represents a service or file. */
export const createHoverProps = (target: HoverTarget) => ({
  onMouseEnter: () => {
    hoverTarget.value = target;
  },
  onMouseLeave: () => {
    hoverTarget.value = undefined;
  },
});
