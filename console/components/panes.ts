/**
 * Keyboard and focus handling for a list pane and its detail pane. When only one pane fits, opening one hides the other
 * along with its focused element, so focus moves to the visible pane. The list keeps its scroll position.
 */
import type { Ref } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { Bytes } from '../store/bytes.ts';

/** Returns the ref for `<main>`. `selected` is the open item, or undefined if the list is shown. */
export function usePanes(selected: Bytes | undefined): Ref<HTMLElement> {
  const main = useRef<HTMLElement>(null);
  const previous = useRef(selected);
  const listTop = useRef(0);
  if (previous.current === undefined && selected !== undefined) listTop.current = main.current?.scrollTop ?? 0;
  useLayoutEffect(() => {
    const element = main.current!;
    const move = (event: KeyboardEvent) => onKey(event, element);
    element.addEventListener('keydown', move);
    return () => element.removeEventListener('keydown', move);
  }, []);
  useLayoutEffect(() => {
    if (previous.current === selected) return;
    previous.current = selected;
    const element = main.current!;
    element.scrollTop = selected === undefined ? listTop.current : 0;
    const { activeElement } = document;
    if (activeElement !== document.body && activeElement?.checkVisibility() === true) return;
    focusOn([...element.children].find((each) => each.checkVisibility()));
  }, [selected]);
  return main;
}

function focusOn(pane: Element | null | undefined): void {
  if (!(pane instanceof HTMLElement)) return;
  pane.tabIndex = -1;
  pane.focus({ preventScroll: true });
}

/**
 * Up and Down move through the list, including from its search field. Right moves to the detail pane, and Escape moves
 * back.
 */
function onKey(event: KeyboardEvent, main: HTMLElement): void {
  const target = event.target as Element;
  const links = [...main.querySelectorAll<HTMLElement>('.list li a')];
  const at = links.indexOf(target as HTMLElement);
  const isSearch = target.matches('.list input[type=search]');
  const isOpened = target.closest('.open') !== null && target.closest('dialog, input, [popover], .cm-editor') === null;
  if (event.key === 'ArrowDown' && (at >= 0 || isSearch)) links[at + 1]?.focus();
  else if (event.key === 'ArrowUp' && at > 0) links[at - 1]!.focus();
  else if (event.key === 'ArrowRight' && at >= 0) focusOn(main.querySelector('.open'));
  else if (event.key === 'Escape' && isOpened) main.querySelector<HTMLElement>('.list a[aria-current]')?.focus();
  else return;
  event.preventDefault();
}
