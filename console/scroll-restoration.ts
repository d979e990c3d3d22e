/**
 * On a phone, the detail view replaces the list. The detail view opens at the top, and the list returns to its previous
 * scroll position.
 */
import { useLayoutEffect, useRef } from 'preact/hooks';
import { route } from './routing/route.ts';

const narrowScreenQuery = matchMedia('(max-width: 820px)');

export function useScrollRestoration(): void {
  const { screen, selected } = route.value;
  const isList = selected === undefined;
  /** Scroll position of each list. */
  const positions = useRef(new Map<string, number>());
  useLayoutEffect(() => {
    const main = document.getElementById('main');
    if (main === null || !narrowScreenQuery.matches) return;
    main.scrollTop = isList ? (positions.current.get(screen) ?? 0) : 0;
    if (!isList) return;
    const savePosition = () => positions.current.set(screen, main.scrollTop);
    main.addEventListener('scroll', savePosition, { passive: true });
    return () => main.removeEventListener('scroll', savePosition);
  }, [screen, isList]);
}
