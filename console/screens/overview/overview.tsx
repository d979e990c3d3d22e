/** The first screen: what is wrong, the road from services to proxies, and what people have changed. */
import type { ComponentType, JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { Lede } from '../../fleet/lede.tsx';
import { cluster, clusterError } from '../../fleet/members.ts';
import { followFleet, problems, wellText } from '../../fleet/problems.ts';
import { Wrong } from '../../parts/wrong.tsx';
import { route } from '../../route.ts';
import { t } from '../../text/text.ts';
import './overview.css';

/** Pages below the overview, which few visits need. */
const PAGES: Readonly<Record<string, () => Promise<{ Page: ComponentType }>>> = {
  store: () => import('./store-page.tsx'),
  changes: () => import('./all-changes.tsx'),
};

export function Screen(): JSX.Element {
  useEffect(followFleet, []);
  const { chosen = '' } = route.value;
  const load = Object.hasOwn(PAGES, chosen) ? PAGES[chosen] : undefined;
  return load === undefined ? <Overview /> : <Below key={chosen} load={load} />;
}

function Below({ load }: { load: () => Promise<{ Page: ComponentType }> }): JSX.Element {
  const Page = useLater(load)?.Page;
  return Page === undefined ? <main id="main" /> : <Page />;
}

/** A module that the first picture does without. */
function useLater<T>(load: () => Promise<T>): T | undefined {
  const [loaded, setLoaded] = useState<T>();
  useEffect(() => void load().then((module) => setLoaded(() => module)), [load]);
  return loaded;
}

const loadDeferred = () => import('./deferred.ts');

function Overview(): JSX.Element {
  const [worst, ...others] = problems.value;
  const deferred = useLater(loadDeferred);
  if (cluster.value === undefined) {
    return (
      <main id="main">
        {clusterError.value === undefined ? null : (
          <Wrong what={t('Failed to load the cluster status.')} error={clusterError.value} />
        )}
      </main>
    );
  }
  return (
    <main id="main" class={worst === undefined ? 'over' : `over ${worst.level}-${worst.kind}`}>
      {worst === undefined ? <Well /> : <Lede problem={worst} others={others} />}
      {deferred === undefined ? null : (
        <>
          <deferred.Road />
          <deferred.People />
        </>
      )}
    </main>
  );
}

function Well(): JSX.Element {
  return (
    <section class="lede" aria-label={t('Status')}>
      <h1>{wellText()}</h1>
    </section>
  );
}
