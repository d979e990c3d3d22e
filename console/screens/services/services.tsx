/** The services screen: the service list next to the selected service's details, or the list of all routes. */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { ErrorMessage } from '../../components/error-message.tsx';
import { usePanes } from '../../components/panes.ts';
import { watchFleet } from '../../fleet/problems.ts';
import { isFleetLoading, mirror, prefixes, services, setPrefixes } from '../../fleet/services.ts';
import { isTrafficLoading, watchTraffic } from '../../fleet/traffic.ts';
import { explainUnknownServices } from '../../fleet/unknown.ts';
import { route } from '../../routing/route.ts';
import { toText } from '../../store/bytes.ts';
import { watchOverrideAuthors } from '../../store/override-authors.ts';
import { t } from '../../text/text.ts';
import { classifiedServices } from './outliers.ts';
import { RouteList } from './route-list.tsx';
import { ServiceList } from './service-list.tsx';
import { ServicePane } from './service-pane.tsx';
import { ViewSwitch } from './view-switch.tsx';
import '../../components/opened.css';
import './services.css';
import './route-list.css';

export function Screen(): JSX.Element {
  useEffect(watchOverrideAuthors, []);
  useEffect(watchFleet, []);
  useEffect(watchTraffic, []);
  return route.value.query.get('view') === 'routes' ? <RouteList /> : <ServicePanes />;
}

function ServicePanes(): JSX.Element {
  const { selected } = route.value;
  const main = usePanes(selected);
  const first = useDefaultService();
  const name = selected === undefined ? first : toText(selected);
  return (
    <main
      ref={main}
      id="main"
      class={selected === undefined ? 'two services' : 'two services chosen'}
      aria-busy={isFleetLoading.value}
    >
      <section class="pad list" aria-label={t('Services')}>
        {mirror.state.value === 'failed' ? (
          <ErrorMessage what={t('Failed to load services.')} error={mirror.error.value} />
        ) : null}
        {services.value.length === 0 ? <EmptyState /> : <ServiceList chosen={name} />}
      </section>
      {name === undefined ? (
        <section class="pad open" />
      ) : (
        <ServicePane key={name} name={name} service={services.value.find((each) => each.name === name)} />
      )}
    </main>
  );
}

/**
 * Returns the default selection: the first service in the list at load time. It does not change if the list is
 * reordered.
 */
function useDefaultService(): string | undefined {
  const [first, setFirst] = useState<string>();
  const node = route.value.query.get('node');
  const isReady = services.value.length > 0 && !isTrafficLoading.value;
  useEffect(() => {
    if (!isReady) return;
    const { unlike, alike } = classifiedServices.peek();
    const onNode = services.peek().find(({ instances }) => instances.some((instance) => instance.node === node));
    setFirst((onNode ?? unlike[0]?.service ?? alike[0])?.name);
  }, [isReady]);
  return first;
}

function EmptyState(): JSX.Element | null {
  if (mirror.state.value === 'failed') return null;
  const unknown = explainUnknownServices();
  return (
    <>
      <ViewSwitch current="services" />
      {unknown !== undefined ? (
        <p class="part soft">{unknown}</p>
      ) : (
        <div class="part">
          <p class="soft">
            {t(
              'No services are registered yet. Start an agent (roster registrator) to register services under these prefixes:',
            )}
          </p>
          <input
            class="field mono"
            value={prefixes.value.join(' ')}
            aria-label={t('Service prefixes')}
            onChange={(event) => setPrefixes(event.currentTarget.value)}
          />
        </div>
      )}
    </>
  );
}
