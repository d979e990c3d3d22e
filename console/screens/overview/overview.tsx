/** The landing screen: current problems, the topology from services to proxies, and recent user activity. */
import type { ComponentType, JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { isUnchecked } from '../../../model/fleet/instance-status.ts';
import { listIdleServices } from '../../../model/problems/service-problems.ts';
import { ErrorMessage } from '../../components/error-message.tsx';
import { coverageWarning, isHealthUnknown, isLoading } from '../../fleet/coverage.ts';
import { files } from '../../fleet/files.ts';
import { cluster, clusterError } from '../../fleet/members.ts';
import { ProblemBanner } from '../../fleet/problem-banner.tsx';
import { problems, watchFleet } from '../../fleet/problems.ts';
import { nodes, services } from '../../fleet/services.ts';
import { buildHref, route } from '../../routing/route.ts';
import { fromText } from '../../store/bytes.ts';
import { pluralize, t } from '../../text/text.ts';
import './overview.css';

/** Rarely visited subpages, loaded on demand. */
const PAGES: Readonly<Record<string, () => Promise<{ Page: ComponentType }>>> = {
  store: () => import('./store-page.tsx'),
  changes: () => import('./all-changes.tsx'),
};

export function Screen(): JSX.Element {
  useEffect(watchFleet, []);
  const { selected = '' } = route.value;
  const load = Object.hasOwn(PAGES, selected) ? PAGES[selected] : undefined;
  return load === undefined ? <Overview /> : <Subpage key={selected} load={load} />;
}

function Subpage({ load }: { load: () => Promise<{ Page: ComponentType }> }): JSX.Element {
  const Page = useLazyModule(load)?.Page;
  return Page === undefined ? <main id="main" /> : <Page />;
}

/** Lazily loads a module that the first paint does not need. */
function useLazyModule<T>(load: () => Promise<T>): T | undefined {
  const [loaded, setLoaded] = useState<T>();
  useEffect(() => void load().then((module) => setLoaded(() => module)), [load]);
  return loaded;
}

const loadDeferred = () => import('./deferred.ts');

function Overview(): JSX.Element {
  const [worst, ...others] = problems.value;
  const deferred = useLazyModule(loadDeferred);
  if (cluster.value === undefined) {
    return (
      <main id="main">
        {clusterError.value === undefined ? null : (
          <ErrorMessage what={t('Failed to load the cluster status.')} error={clusterError.value} />
        )}
      </main>
    );
  }
  return (
    <main id="main" class={worst === undefined ? 'over' : `over ${worst.level}-${worst.kind}`}>
      {worst === undefined ? (
        <HealthyStatus />
      ) : (
        <ProblemBanner problem={worst} others={others} note={coverageWarning.value} />
      )}
      {deferred === undefined ? null : (
        <>
          <deferred.Topology />
          <deferred.RecentActivity />
        </>
      )}
    </main>
  );
}

/** Status shown when there are no known problems. It reports health only for data that has been loaded. */
function HealthyStatus(): JSX.Element {
  const unknown = nodes.value.filter(({ state }) => state === 'unknown').length;
  const idle = listIdle();
  return (
    <section class="lede" aria-label={t('Status')}>
      <h1>{describeHealth(idle.length)}</h1>
      {idle.length === 0 || isLoading.value || isHealthUnknown.value ? null : (
        <ul class="others">
          {idle.slice(0, IDLE_SHOWN_MAX).map(([name, text]) => (
            <li key={name}>
              <a href={buildHref('services', fromText(name))}>{t(text, { name })}</a>
            </li>
          ))}
        </ul>
      )}
      {coverageWarning.value !== '' ? <p class="warn">{coverageWarning.value}</p> : null}
      {unknown === 0 || isLoading.value || isHealthUnknown.value ? null : (
        <p>
          <a href={buildHref('nodes')}>
            {pluralize(unknown, '{n} node does not report its status.', '{n} nodes do not report their status.')}
          </a>
        </p>
      )}
    </section>
  );
}

const IDLE_SHOWN_MAX = 10;

/** The services that have no instance in use although nothing is wrong, each with the reason. */
function listIdle(): (readonly [name: string, text: string])[] {
  const reports = files.value.map(({ node, report }) => ({ node, record: report }));
  const texts = {
    drained: t('All instances of {name} are drained or in maintenance.'),
    stopped: t('{name} has no instances, so its routes answer 503.'),
  };
  const waiting = services.value.filter(({ healthy }) => healthy === 0);
  return [
    ...new Map([
      ...waiting.map(({ name }) => [name, t('No instance of {name} is ready yet.')] as const),
      ...listIdleServices({ services: services.value }, reports).map(
        ({ name, cause }) => [name, texts[cause]] as const,
      ),
    ]),
  ];
}

function describeHealth(idle: number): string {
  if (isHealthUnknown.value) return t('Health is unknown');
  if (isLoading.value) return t('Loading…');
  if (services.value.length === 0 && files.value.length === 0) return t('Cluster healthy');
  const hasUnchecked = services.value.some(({ instances }) => instances.some(isUnchecked));
  if (idle === 0) return hasUnchecked ? t('All services available') : t('All services healthy');
  return pluralize(idle, '{n} service has no instance in use', '{n} services have no instance in use');
}
