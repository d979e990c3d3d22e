/** The URL fragment: a screen, the selected item and view options. */
import { signal } from '@preact/signals';
import { type Bytes, fromPath, toPath } from '../store/bytes.ts';

interface Route {
  readonly screen: string;
  /** The selected item, such as a key, or undefined if nothing is selected. */
  readonly selected: Bytes | undefined;
  readonly query: URLSearchParams;
}

export const route = signal(parseCurrentRoute());
addEventListener('hashchange', () => {
  route.value = parseCurrentRoute();
});

function parseCurrentRoute(): Route {
  const [path = '', query] = location.hash.replace(/^#\/?/, '').split('?', 2);
  const slash = path.indexOf('/');
  return {
    screen: slash < 0 ? path : path.slice(0, slash),
    selected: slash < 0 ? undefined : fromPath(path.slice(slash + 1)),
    query: new URLSearchParams(query),
  };
}

export function buildHref(screen: string, selected?: Bytes, query?: Readonly<Record<string, string | number>>): string {
  const path = selected === undefined ? `#/${screen}` : `#/${screen}/${toPath(selected)}`;
  if (query === undefined) return path;
  return `${path}?${new URLSearchParams(Object.entries(query).map(([name, value]) => [name, String(value)]))}`;
}

export function navigate(to: string, replace = false): void {
  if (replace) location.replace(to);
  else location.hash = to;
}
