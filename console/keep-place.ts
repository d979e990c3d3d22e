/** On a phone, a list gives way to what is opened in it: that begins at its top, and the list comes back as it was left. */
import { useLayoutEffect, useRef } from 'preact/hooks';
import { route } from './routing/route.ts';

const narrow = matchMedia('(max-width: 820px)');

export function useKeptPlace(): void {
  const { screen, chosen } = route.value;
  const isList = chosen === undefined;
  /** How far each list was scrolled. */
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
