/**
 * A button that opens a list of links and buttons. It is a native popover, so the browser closes it on Escape or an
 * outside click and restores focus.
 */
import type { ComponentChildren, JSX } from 'preact';
import { useId, useLayoutEffect, useRef } from 'preact/hooks';
import { Icon } from './icon.tsx';

export interface MenuProps {
  /** The button's content. */
  readonly title: ComponentChildren;
  /** Accessible name, if the button's text is not descriptive. */
  readonly label?: string;
  /** CSS classes for the button. */
  readonly look: string;
  /** CSS classes in addition to `menu`. */
  readonly kind?: string;
  readonly current?: boolean;
  readonly children: ComponentChildren;
}

/** Gap from the button, and minimum margin from the window edges. */
const GAP = 4;
const EDGE = 8;

export function Menu({ title, label, look, kind, current = false, children }: MenuProps): JSX.Element {
  const id = useId();
  const button = useRef<HTMLButtonElement>(null);
  const menu = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const element = menu.current!;
    const put = () => place(element, button.current!);
    const leave = (event: Event) => {
      if (event.target !== element) element.hidePopover();
    };
    const toggled = (event: Event) => {
      const isOpen = (event as ToggleEvent).newState === 'open';
      for (const name of ['scroll', 'resize']) {
        if (isOpen) addEventListener(name, leave, true);
        else removeEventListener(name, leave, true);
      }
      if (isOpen) put();
    };
    const clicked = (event: Event) => {
      if ((event.target as Element).closest('a, button') !== null) element.hidePopover();
    };
    element.addEventListener('toggle', toggled);
    element.addEventListener('click', clicked);
    return () => {
      element.removeEventListener('click', clicked);
      element.removeEventListener('toggle', toggled);
      for (const name of ['scroll', 'resize']) removeEventListener(name, leave, true);
    };
  }, []);
  return (
    <>
      <button
        ref={button}
        type="button"
        class={look}
        aria-label={label}
        aria-current={current ? 'true' : undefined}
        popovertarget={id}
      >
        {title}
        <Icon shape="open" />
      </button>
      <div ref={menu} id={id} class={kind === undefined ? 'menu' : `menu ${kind}`} popover="auto">
        {children}
      </div>
    </>
  );
}

/** Positions the menu below the button if there is room, otherwise above it, and always within the window. */
function place(menu: HTMLElement, button: HTMLElement): void {
  const at = button.getBoundingClientRect();
  const { offsetWidth: width, offsetHeight: height } = menu;
  // In the right half of the window, align the right edges.
  const left = at.left + at.width / 2 > innerWidth / 2 ? at.right - width : at.left;
  const below = at.bottom + GAP;
  const top = below + height + EDGE <= innerHeight ? below : at.top - GAP - height;
  menu.style.left = `${Math.max(EDGE, Math.min(left, innerWidth - width - EDGE))}px`;
  menu.style.top = `${Math.max(EDGE, top)}px`;
}
