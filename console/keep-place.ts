/**
 * On a phone, the detail view replaces the list. The detail view opens at the top, and the list returns to its previous
 * scroll position.
 */
import { useLayoutEffect, useRef } from 'preact/hooks';
import { route } from './routing/route.ts';

const narrow = matchMedia('(max-width: 820px)');

export function useKeptPlace(): void {
  const { screen, chosen } = route.value;
  const isList = chosen === undefined;
  /** Scroll position of each list. */
  const places = useRef(new Map<string, number>());
  useLayoutEffect(() => {
    const main = document.getElementById('main');
    if (main === null || !narrow.matches) return;
    main.scrollTop = isList ? (places.current.get(screen) ?? 0) : 0;
    if (!isList) return;
    const note = () => places.current.set(screen, main.scrollTop);
    main.addEventListener('scroll', note, { passive: true });
    return () => main.removeEventListener('scroll', note);
  }, [screen, isList]);
}
