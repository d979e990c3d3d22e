/** Renders a rarely used component, loading its code on demand. */
import type { ComponentType, JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';

export function Later({ load }: { load: () => Promise<ComponentType> }): JSX.Element | null {
  const [Part, set] = useState<ComponentType>();
  useEffect(() => {
    // Wrap the component, because the state setter would call a bare function as an updater.
    void load().then((part) => set(() => part));
  }, []);
  return Part === undefined ? null : <Part />;
}
