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
  readonly buttonClass: string;
  /** CSS classes in addition to `menu`. */
  readonly kind?: string;
  readonly current?: boolean;
  readonly children: ComponentChildren;
}

/** Gap from the button, and minimum margin from the window edges. */
const GAP = 4;
const WINDOW_MARGIN = 8;

export function Menu({ title, label, buttonClass, kind, current = false, children }: MenuProps): JSX.Element {
  const id = useId();
  const button = useRef<HTMLButtonElement>(null);
  const menu = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const element = menu.current!;
    const reposition = () => positionMenu(element, button.current!);
    // A refresh can scroll a list elsewhere on the page, which does not move the button.
    const dismiss = ({ target }: Event) => {
      if (!(target instanceof Node) || target.contains(button.current)) element.hidePopover();
    };
    const onToggle = (event: Event) => {
      const isOpen = (event as ToggleEvent).newState === 'open';
      for (const name of ['scroll', 'resize']) {
        if (isOpen) addEventListener(name, dismiss, true);
        else removeEventListener(name, dismiss, true);
      }
      if (isOpen) reposition();
    };
    const onClick = (event: Event) => {
      const item = (event.target as Element).closest('a, button');
      // A form inside the menu closes it after it has succeeded.
      if (item !== null && !element.contains(item.closest('form'))) element.hidePopover();
    };
    element.addEventListener('toggle', onToggle);
    element.addEventListener('click', onClick);
    return () => {
      element.removeEventListener('click', onClick);
      element.removeEventListener('toggle', onToggle);
      for (const name of ['scroll', 'resize']) removeEventListener(name, dismiss, true);
    };
  }, []);
  return (
    <>
      <button
        ref={button}
        type="button"
        class={buttonClass}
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
function positionMenu(menu: HTMLElement, button: HTMLElement): void {
  const anchor = button.getBoundingClientRect();
  const { offsetWidth: width, offsetHeight: height } = menu;
  // In the right half of the window, align the right edges.
  const left = anchor.left + anchor.width / 2 > innerWidth / 2 ? anchor.right - width : anchor.left;
  const below = anchor.bottom + GAP;
  const top = below + height + WINDOW_MARGIN <= innerHeight ? below : anchor.top - GAP - height;
  menu.style.left = `${Math.max(WINDOW_MARGIN, Math.min(left, innerWidth - width - WINDOW_MARGIN))}px`;
  menu.style.top = `${Math.max(WINDOW_MARGIN, top)}px`;
}
