/** Renders a rarely used component, loading its code on demand. */
import type { ComponentType, JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';

export function Lazy({ load }: { load: () => Promise<ComponentType> }): JSX.Element | null {
  const [Component, setComponent] = useState<ComponentType>();
  useEffect(() => {
    // Wrap the component, because the state setter would call a bare function as an updater.
    void load().then((part) => setComponent(() => part));
  }, []);
  return Component === undefined ? null : <Component />;
}
